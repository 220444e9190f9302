"""The requests of a member: each call id is answered once, with the result or the reason why there is none."""

import asyncio
from pathlib import Path

import pytest

from etcdkit.base.errors import (
    Canceled,
    Compacted,
    LeaseNotFound,
    NoSpace,
    RequestTooLarge,
    RequestTooManyRequests,
    Stopped,
)
from etcdkit.pb import rpc_pb2
from etcdkit.pb.rpc_pb2 import CompactionRequest, LeaseRevokeRequest, PutRequest, RangeRequest
from etcdkit.server.requests.quota import NEAR_BYTES
from etcdkit.server.requests.reads import ANSWERED_BYTES_MAX
from etcdkit.server.requests.service import UNAPPLIED_ENTRIES_MAX
from etcdkit.state.alarm import NOSPACE
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.schema import buckets
from tests.support.event_loop import run, until
from tests.unit.server.requests.clients import error_of, open_clients

MEMBER_VERSION_PATH = "/0/version"


def test_every_call_id_is_answered_once(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            call_ids = [clients.put(b"k%d" % number) for number in range(50)]
            await clients.member.wait_quiet()

            assert sorted(clients.answers) == call_ids
            revisions = [
                result.revision for t in call_ids for result in clients.answers[t] if isinstance(result, Answer)
            ]
            assert revisions == list(range(2, 52))
            assert clients.service.proposals_pending == 0

    run(scenario())


def test_answers_of_one_turn_are_delivered_together(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            call_ids = [clients.put(b"a"), clients.put(b"b"), clients.put(b"c")]
            await clients.member.wait_quiet()

            assert clients.deliveries == [call_ids]

    run(scenario())


def test_a_request_that_fails_in_apply_gets_its_error(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            refused, taken = clients.put(b"a", lease=77), clients.put(b"b")

            assert error_of(await clients.answer(refused)) is LeaseNotFound
            assert isinstance(await clients.answer(taken), Answer)

    run(scenario())


def test_unattended_requests_are_applied_without_an_answer(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            clients.service.propose_unattended(kinds.PUT, PutRequest(key=b"a"))
            await clients.member.wait_quiet()

            assert (
                clients.member.store.keys_total,
                clients.deliveries,
                clients.service.proposals_pending,
            ) == (1, [], 0)

    run(scenario())


def test_a_refused_unattended_request_gets_no_answer(tmp_path: Path) -> None:
    """Neither while a request of the server itself waits, nor without one."""

    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            waiting = asyncio.ensure_future(clients.service.call(kinds.PUT, PutRequest(key=b"a")))
            await asyncio.sleep(0)
            clients.service.propose_unattended(kinds.LEASE_REVOKE, LeaseRevokeRequest(ID=9))
            assert isinstance(await waiting, Answer)
            await clients.member.wait_quiet()

            assert clients.deliveries == []

    run(scenario())


@pytest.mark.parametrize(("spare", "error"), [(0, None), (-1, RequestTooLarge)])
def test_the_size_limit_of_a_request(tmp_path: Path, spare: int, error: type | None) -> None:
    """The limit counts the entry's data: request, kind and header."""

    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            # 1 tag + 3 length + 2 tag and 1 length of the key + 1 key + 4 of the value's tag and length
            # + 3 of the header's tag and length + 1 tag + 9 or 10 of the id: measured once below.
            request = PutRequest(key=b"k", value=b"")
            entry_bytes = (
                len(clients.service._encoder.encode(kinds.PUT, clients.member.request_ids.next_id(), bytes(1_572_000)))
                - 1_572_000
            )
            body_bytes = 1_572_864 - entry_bytes - spare
            request.value = bytes(body_bytes - len(b"\n\x01k") - 4)
            assert len(request.SerializeToString()) == body_bytes
            call_id = clients.call_id()
            clients.service.submit(call_id, kinds.PUT, request, request.SerializeToString())
            result = await clients.answer(call_id)

            assert (None if isinstance(result, Answer) else type(result)) is error

    run(scenario())


def test_too_many_unapplied_entries_make_writes_wait(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            member = clients.member.raft
            applied = member.applied_index
            member.applied_index = member.committed_index - UNAPPLIED_ENTRIES_MAX
            taken = clients.put(b"a")
            member.applied_index -= 1
            delayed = clients.put(b"b")
            assert clients.service.proposals_pending == 1
            member.applied_index = applied
            clients.expire(asyncio.get_running_loop().time())

            assert isinstance(await clients.answer(delayed), Answer)
            assert isinstance(await clients.answer(taken), Answer)

    run(scenario())


@pytest.mark.parametrize(
    ("is_preferred", "unapplied", "error"),
    [(False, 5_001, LeaseNotFound), (True, 10_000, LeaseNotFound), (True, 10_001, RequestTooManyRequests)],
)
def test_revocations_with_priority_pass_an_overload(tmp_path, is_preferred, unapplied, error):
    async def scenario():
        async with open_clients(tmp_path, priority_request=is_preferred) as clients:
            member = clients.member.raft
            applied = member.applied_index
            member.applied_index = member.committed_index - unapplied
            put, revocation = clients.put(b"a"), clients.call_id()
            request = LeaseRevokeRequest(ID=1)
            clients.service.submit(revocation, kinds.LEASE_REVOKE, request, request.SerializeToString())
            assert clients.service.proposals_pending == (unapplied == 10_000)
            member.applied_index = applied
            clients.expire(asyncio.get_running_loop().time())

            assert isinstance(await clients.answer(put), Answer)
            assert error_of(await clients.answer(revocation)) is error

    run(scenario())


def test_over_quota_a_put_is_refused_and_an_alarm_is_raised(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path, quota_backend_bytes=1) as clients:
            first, second = clients.put(b"a"), clients.put(b"b")
            assert error_of(await clients.answer(first)) is NoSpace
            assert error_of(await clients.answer(second)) is NoSpace
            await clients.member.wait_quiet()

            alarms = [(alarm.memberID, alarm.alarm) for alarm in clients.member.state.alarms.list_alarms()]
            assert alarms == [(clients.member.member_id, NOSPACE)]
            assert clients.member.store.current_revision == 1
            log_end = clients.member.raft.last_index
            clients.put(b"c")
            await clients.member.wait_quiet()
            assert clients.member.raft.last_index == log_end, "a raised alarm is not raised again"

    run(scenario())


@pytest.mark.parametrize("near_bytes", [0, NEAR_BYTES])
def test_the_quota_counts_writes_of_other_members(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, near_bytes: int
) -> None:
    """Near the quota each request checks the size of the store; otherwise it is checked a few times a second."""
    monkeypatch.setattr("etcdkit.server.requests.quota.NEAR_BYTES", near_bytes)
    quota_bytes = 4_000_000

    async def scenario() -> None:
        async with open_clients(tmp_path, quota_backend_bytes=quota_bytes) as clients:
            assert isinstance(await clients.answer(clients.put(b"a")), Answer)
            clients.member.backend.put(
                buckets.KEY, bytes(17), bytes(quota_bytes)
            )  # as if another member had proposed it
            clients.member.backend.end_batch()
            if near_bytes == 0:
                clients.service.expire(clients.member.loop.time())

            assert error_of(await clients.answer(clients.put(b"a"))) is NoSpace

    run(scenario())


def test_without_a_leader_one_alarm_waits_until_its_timeout(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path, quota_backend_bytes=1, elect=False) as clients:
            pending, now = clients.member.raft_loop._proposals.entries, clients.member.loop.time()
            for _ in range(20):
                assert error_of(await clients.answer(clients.put(b"a"))) is NoSpace
            assert len(pending) == 1
            clients.service.expire(now)
            clients.service.expire(now + 7.0)
            assert clients.member.raft_loop._proposals.entries == []
            await asyncio.sleep(0)  # the alarm hears of it
            clients.put(b"a")
            await clients.member.elect()
            await clients.member.wait_quiet()

            assert [alarm.alarm for alarm in clients.member.state.alarms.list_alarms()] == [NOSPACE]
            assert clients.service.proposals_pending == 0

    run(scenario())


def test_over_quota_deletes_and_reads_are_accepted(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path, quota_backend_bytes=1) as clients:
            call_id, request = clients.call_id(), rpc_pb2.DeleteRangeRequest(key=b"a")
            clients.service.submit(call_id, kinds.DELETE_RANGE, request, request.SerializeToString())

            assert isinstance(await clients.answer(call_id), Answer)
            assert isinstance(await clients.answer(clients.range(RangeRequest(key=b"a"))), Answer)

    run(scenario())


def test_call_returns_the_answer_or_raises_the_error(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            answer = await clients.service.call(kinds.PUT, PutRequest(key=b"a"))
            assert answer.revision == 2
            with pytest.raises(LeaseNotFound):
                await clients.service.call(kinds.PUT, PutRequest(key=b"a", lease=7))

            assert clients.deliveries == []

    run(scenario())


def test_a_cancelled_call_does_not_disturb_others(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            abandoned = asyncio.ensure_future(clients.service.call(kinds.PUT, PutRequest(key=b"a")))
            await asyncio.sleep(0)
            abandoned.cancel()
            other = clients.put(b"b")

            assert isinstance(await clients.answer(other), Answer)

    run(scenario())


def test_a_v2_put_changes_the_membership(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            await clients.service.propose_v2_put(MEMBER_VERSION_PATH, "3.5.0")

            assert clients.member.membership.version == "3.5.0"

    run(scenario())


def test_a_stop_refuses_waiting_and_new_requests(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path, elect=False) as clients:
            waiting = [clients.put(b"a"), clients.range(RangeRequest(key=b"a"))]
            own = asyncio.ensure_future(clients.service.call(kinds.PUT, PutRequest(key=b"b")))
            await asyncio.sleep(0)
            clients.service.stop()
            late = [clients.put(b"c"), clients.range(RangeRequest(key=b"c"))]

            assert [error_of(await clients.answer(call_id)) for call_id in waiting + late] == [Stopped] * 4
            with pytest.raises(Stopped):
                await own

    run(scenario())


def test_after_a_failed_write_proposals_are_not_answered(tmp_path: Path) -> None:
    """Their outcome is unknown. Later requests are refused."""

    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            clients.member.wal.failing = True
            call_id = clients.put(b"a")
            await until(clients.member.fatal.done)
            # The only member applied it before the failed sync: no read may see it now, not even a count.
            counted = clients.range(RangeRequest(key=b"a", serializable=True, count_only=True))
            late = clients.put(b"b")

            assert call_id not in clients.answers
            assert error_of(await clients.answer(counted)) is Stopped
            assert error_of(await clients.answer(late)) is Stopped
            assert isinstance(clients.member.fatal.result(), OSError)

    run(scenario())


def test_compaction_is_a_request_like_others(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            await clients.answer(clients.put(b"a"))
            await clients.answer(clients.put(b"a"))
            await clients.service.call(kinds.COMPACTION, CompactionRequest(revision=3))
            with pytest.raises(Compacted):
                await clients.service.call(kinds.COMPACTION, CompactionRequest(revision=3))
            with pytest.raises(Compacted):
                clients.member.store.range(RangeRequest(key=b"a", revision=2))

    run(scenario())


def test_a_turn_sends_one_large_answer_and_skips_cancelled_calls(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            await clients.answer(clients.put(b"large", bytes(ANSWERED_BYTES_MAX + 1)))
            call_ids = [clients.range(RangeRequest(key=b"large")) for _ in range(4)]
            clients.cancelled.add(call_ids[2])
            await clients.answer(call_ids[3])

            assert [delivery for delivery in clients.deliveries if delivery[0] in call_ids] == [
                [call_ids[0]],
                [call_ids[1]],
                [call_ids[2], call_ids[3]],
            ]
            assert error_of(await clients.answer(call_ids[2])) is Canceled

    run(scenario())


def test_a_stop_refuses_reads_that_wait_behind_a_large_answer(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_clients(tmp_path) as clients:
            await clients.answer(clients.put(b"large", bytes(ANSWERED_BYTES_MAX + 1)))
            call_ids = [clients.range(RangeRequest(key=b"large")) for _ in range(3)]
            await clients.answer(call_ids[0])
            clients.service.stop()

            assert {error_of(clients.answers[call_id][0]) for call_id in call_ids[1:]} == {Stopped}

    run(scenario())
