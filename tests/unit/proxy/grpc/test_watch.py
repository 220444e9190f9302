"""Clients' watches before a member whose every word is the test's."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager

import pytest

from etcdkit.base.errors import PERMISSION_DENIED, UNAVAILABLE, EtcdError, NoLeader
from etcdkit.client.rpc.method import KV_RANGE
from etcdkit.pb import kv_pb2 as kv
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.namespace import Namespace
from etcdkit.proxy.grpc.range_cache import RangeCache
from etcdkit.proxy.grpc.watch import BACKLOG_BYTES_MAX, WatchProxy, WatchStream
from etcdkit.state.watch.watchable_store import ID_IS_TAKEN
from tests.support.patience import until
from tests.support.transport.by_hand import ByHand, fill
from tests.unit.api.v3.fake_call import FakeCall
from tests.unit.proxy.grpc.scripted_member import ScriptedMember, ScriptedStream, open_members, scripted_member


class Client:
    """One Watch call of a client."""

    def __init__(self, proxy: WatchProxy, *, room: int = 1 << 30, **metadata: bytes) -> None:
        self.call = FakeCall(room=room, metadata={name.encode(): value for name, value in metadata.items()})
        self.stream: WatchStream = proxy.open(self.call)

    def create(self, start: int = 0, **fields: int) -> None:
        request = rpc.WatchCreateRequest(key=b"k", start_revision=start, **fields)  # type: ignore[arg-type]
        self.stream.on_message(rpc.WatchRequest(create_request=request).SerializeToString())

    def cancel(self, watch_id: int) -> None:
        request = rpc.WatchCancelRequest(watch_id=watch_id)
        self.stream.on_message(rpc.WatchRequest(cancel_request=request).SerializeToString())

    def ask_progress(self) -> None:
        request = rpc.WatchRequest(progress_request=rpc.WatchProgressRequest())
        self.stream.on_message(request.SerializeToString())

    async def read(self, count: int = 1) -> list[rpc.WatchResponse]:
        await until(lambda: len(self.call.written) >= count)
        return [rpc.WatchResponse.FromString(message) for message in self.call.take()]


def events(*revisions: int, value: bytes = b"") -> rpc.WatchResponse:
    pairs = [kv.KeyValue(key=b"k", mod_revision=revision, value=value) for revision in revisions]
    header = rpc.ResponseHeader(revision=revisions[-1])
    return rpc.WatchResponse(header=header, events=[kv.Event(kv=pair) for pair in pairs])


def revisions(responses: list[rpc.WatchResponse]) -> list[int]:
    return [event.kv.mod_revision for response in responses for event in response.events]


async def confirmed(member: ScriptedMember, number: int = 0) -> ScriptedStream:
    """Wait for the member's watch with this number and confirm it."""
    await until(lambda: len(member.streams) > number and member.streams[number].received)
    stream = member.streams[number]
    stream.send(rpc.WatchResponse(header=rpc.ResponseHeader(revision=member.revision), created=True))
    return stream


@asynccontextmanager
async def proxy_before(*members: ScriptedMember) -> AsyncIterator[WatchProxy]:
    async with open_members(*(member.address for member in members)) as (connections, tasks):
        yield WatchProxy(connections, Namespace(b""), RangeCache(lambda: 0.0), tasks)


Scenario = Callable[[ScriptedMember, WatchProxy], Coroutine[None, None, None]]


def play(scenario: Scenario) -> None:
    async def run() -> None:
        async with scripted_member() as member, proxy_before(member) as proxy:
            await scenario(member, proxy)

    asyncio.run(run())


def test_equal_watches_share_one() -> None:
    async def scenario(member: ScriptedMember, proxy: WatchProxy) -> None:
        clients = [Client(proxy), Client(proxy)]
        for client in clients:
            client.create()
            client.create()
        stream = await confirmed(member)
        for client in clients:
            created = await client.read(2)
            assert [(each.watch_id, each.created, each.header.revision) for each in created] == [(0, 1, 5), (1, 1, 5)]
        stream.send(events(6))
        for client in clients:
            assert [(each.watch_id, each.events[0].kv.mod_revision) for each in await client.read(2)] == [
                (0, 6),
                (1, 6),
            ]
        assert (len(member.streams), proxy.watches_saved, proxy.events_saved) == (1, 3, 3)

        for client in clients:
            client.stream.on_close(0)
        await until(lambda: stream.is_closed)

    play(scenario)


@pytest.mark.parametrize("difference", ["token", "prev_kv"])
def test_different_ones_do_not(difference: str) -> None:
    async def scenario(member: ScriptedMember, proxy: WatchProxy) -> None:
        Client(proxy).create()
        if difference == "token":
            Client(proxy, token=b"t").create()
        else:
            Client(proxy).create(prev_kv=True)
        await until(lambda: len(member.streams) == 2)

    play(scenario)


def test_who_joins_later_gets_what_comes_after_the_revision_that_he_is_told() -> None:
    async def scenario(member: ScriptedMember, proxy: WatchProxy) -> None:
        first, later = Client(proxy), Client(proxy)
        first.create()
        stream = await confirmed(member)
        await first.read()
        member.revision = 7  # The events of 6 and 7 are still on their way.
        later.create()
        assert (await later.read())[0].header.revision == 7
        stream.send(events(6, 7, 8))
        assert revisions(await first.read()) == [6, 7, 8]
        assert revisions(await later.read()) == [8]
        assert len(member.streams) == 1

    play(scenario)


def test_who_may_not_read_cannot_join() -> None:
    def refuse(_: bytes) -> bytes:
        raise EtcdError("etcdserver: permission denied", PERMISSION_DENIED)

    async def scenario(member: ScriptedMember, proxy: WatchProxy) -> None:
        first, later = Client(proxy, token=b"t"), Client(proxy, token=b"t")
        first.create()
        await confirmed(member)
        await first.read()
        member.answers[KV_RANGE.path] = refuse
        later.create()
        await until(lambda: len(member.streams) == 2 and member.streams[1].received)
        member.streams[1].send(rpc.WatchResponse(watch_id=-1, created=True, canceled=True, cancel_reason="denied"))
        refused = (await later.read())[0]
        assert (refused.watch_id, refused.canceled, refused.cancel_reason) == (-1, True, "denied")

    play(scenario)


def test_one_that_needs_the_past_is_merged_when_it_has_caught_up() -> None:
    async def scenario(member: ScriptedMember, proxy: WatchProxy) -> None:
        first, past = Client(proxy), Client(proxy)
        first.create()
        now = await confirmed(member)
        past.create(start=3)
        behind = await confirmed(member, 1)
        assert behind.watch_request().start_revision == 3
        await first.read()
        await past.read()
        behind.send(events(3, 4))
        assert revisions(await past.read()) == [3, 4]
        now.send(events(6))
        assert revisions(await first.read()) == [6]
        behind.send(events(6))
        assert revisions(await past.read()) == [6]
        await until(lambda: behind.is_closed)
        now.send(events(7))
        assert revisions(await first.read()) == revisions(await past.read()) == [7]

    play(scenario)


def test_it_goes_on_at_another_member() -> None:
    async def run() -> None:
        async with scripted_member() as one, scripted_member() as other, proxy_before(one, other) as proxy:
            client = Client(proxy)
            client.create()
            await until(lambda: one.streams or other.streams)
            dying, living = (one, other) if one.streams else (other, one)
            stream = await confirmed(dying)
            stream.send(events(9))
            await client.read(2)
            stream.call.fail(NoLeader.code, NoLeader.text)
            again = await confirmed(living)
            assert again.watch_request().start_revision == 10
            again.send(events(10))
            assert revisions(await client.read()) == [10]

    asyncio.run(run())


def test_without_a_leader_only_those_fail_that_asked_for_it() -> None:
    async def scenario(member: ScriptedMember, proxy: WatchProxy) -> None:
        patient, strict = Client(proxy), Client(proxy, hasleader=b"true")
        patient.create()
        strict.create()
        stream = await confirmed(member)
        stream.call.fail(NoLeader.code, NoLeader.text)
        await until(lambda: strict.call.status)
        assert (strict.call.status, patient.call.status) == ((NoLeader.code, NoLeader.text), None)

    play(scenario)


@pytest.mark.parametrize("is_memory_short", [False, True])
def test_a_client_that_does_not_read_goes_on_where_it_stopped(is_memory_short) -> None:
    async def scenario(member: ScriptedMember, proxy: WatchProxy) -> None:
        quick, slow = Client(proxy), Client(proxy, room=0)
        quick.create()
        slow.create()
        stream = await confirmed(member)
        large = bytes(BACKLOG_BYTES_MAX // (8 if is_memory_short else 2) + 1)
        if is_memory_short:
            budget = ByHand().budget
            await until(lambda: slow.call.written)
            slow.stream.on_drain()
            slow.call.accounts = budget.common
            fill(budget, "streams")
        for revision in (6, 7, 8):
            stream.send(events(revision, value=large))
        await quick.read(4)
        assert revisions(await slow.read()) == [6, 7]
        slow.call.room = 9
        slow.stream.on_drain()
        await until(lambda: len(member.streams) == 2 and member.streams[1].received)
        assert member.streams[1].watch_request().start_revision == 8

    play(scenario)


def test_compacted_history_ends_a_watch() -> None:
    async def scenario(member: ScriptedMember, proxy: WatchProxy) -> None:
        client = Client(proxy)
        client.create(start=2, watch_id=7)
        stream = await confirmed(member)
        stream.send(rpc.WatchResponse(canceled=True, compact_revision=4))
        created, ended = await client.read(2)
        assert (created.watch_id, ended.watch_id, ended.canceled, ended.compact_revision) == (7, 7, True, 4)
        client.create(watch_id=7)
        assert (await client.read())[0].cancel_reason == ID_IS_TAKEN  # Until the client has cancelled it, too.
        client.cancel(7)
        client.create(watch_id=7)
        await until(lambda: len(member.streams) == 2)

    play(scenario)


def test_cancelled_and_doubled_ids() -> None:
    async def scenario(member: ScriptedMember, proxy: WatchProxy) -> None:
        client = Client(proxy)
        client.create(watch_id=3)
        client.create(watch_id=3)
        doubled = (await client.read())[0]
        assert (doubled.watch_id, doubled.canceled) == (-1, True)
        stream = await confirmed(member)
        await client.read()
        client.cancel(3)
        client.cancel(4)
        assert [(each.watch_id, each.canceled) for each in await client.read()] == [(3, True)]
        await until(lambda: stream.is_closed)

    play(scenario)


def test_progress_is_that_of_the_slowest_watch() -> None:
    def progress(revision: int) -> rpc.WatchResponse:
        return rpc.WatchResponse(header=rpc.ResponseHeader(revision=revision), watch_id=-1)

    async def scenario(member: ScriptedMember, proxy: WatchProxy) -> None:
        client = Client(proxy)
        client.ask_progress()
        assert [(each.watch_id, each.header.revision) for each in await client.read()] == [(-1, 5)]
        client.create()
        client.create(prev_kv=True)
        streams = [await confirmed(member, number) for number in range(2)]
        await client.read(2)
        client.ask_progress()
        await until(lambda: all(len(stream.received) == 2 for stream in streams))
        streams[0].send(progress(9))
        streams[1].call.fail(NoLeader.code, NoLeader.text)
        again = await confirmed(member, 2)
        await until(lambda: len(again.received) == 2)  # The new member is asked, too.
        again.send(progress(8))
        assert [(each.watch_id, each.header.revision) for each in await client.read()] == [(-1, 8)]

    play(scenario)


def progress_at(revision):
    return rpc.WatchResponse(header=rpc.ResponseHeader(revision=revision), watch_id=-1)


@pytest.mark.parametrize("token", [{"token": b"t"}, {}], ids=["permission revoked", "authentication turned on"])
def test_a_watch_with_a_start_revision_joins_only_with_permission(token):
    def refuse(_):
        raise EtcdError("etcdserver: permission denied", PERMISSION_DENIED)

    async def scenario(member, proxy):
        first, allowed, refused = (Client(proxy, **token) for _ in range(3))
        first.create()
        await confirmed(member)
        await first.read()
        allowed.create(start=6)
        await allowed.read()
        assert len(member.streams) == 1
        member.answers[KV_RANGE.path] = refuse
        refused.create(start=6)
        await until(lambda: refused.call.written or len(member.streams) == 2 and member.streams[1].received)
        assert not refused.call.written
        member.streams[1].send(rpc.WatchResponse(watch_id=-1, created=True, canceled=True, cancel_reason="denied"))
        assert (await refused.read())[0].cancel_reason == "denied"

    play(scenario)


def test_progress_waits_for_a_watch_that_is_not_confirmed_yet():
    async def scenario(member, proxy):
        client = Client(proxy)
        client.create(start=3)
        client.ask_progress()
        stream = await confirmed(member)
        await until(lambda: len(stream.received) == 2 or member.calls)
        stream.send(events(3, 4))
        stream.send(progress_at(5))
        assert [(len(each.events), each.watch_id) for each in await client.read(3)] == [(0, 0), (2, 0), (0, -1)]
        assert not member.calls, "the revision of a read says nothing of the watch"

    play(scenario)


def test_progress_waits_for_a_watch_that_was_paused_after_the_request():
    async def scenario(member, proxy):
        quick, slow = Client(proxy), Client(proxy, room=0)
        quick.create()
        slow.create()
        stream = await confirmed(member)
        await slow.read()
        slow.ask_progress()
        await until(lambda: len(stream.received) == 2)
        for revision in (6, 7, 8):
            stream.send(events(revision, value=bytes(BACKLOG_BYTES_MAX // 2 + 1)))
        stream.send(progress_at(8))
        stream.send(events(9))
        await quick.read(5)
        await until(lambda: slow.stream._is_progress_due or len(slow.call.written) > 2)
        assert [revisions([each]) for each in await slow.read()] == [[6], [7]]

        slow.call.room = 9
        slow.stream.on_drain()
        own = await confirmed(member, 1)
        await until(lambda: len(own.received) == 2)
        own.send(progress_at(7))
        assert [(each.watch_id, each.header.revision) for each in await slow.read()] == [(-1, 7)]

    play(scenario)


def test_a_watch_gets_no_periodic_progress_from_before_its_start():
    async def scenario(member, proxy):
        first, later = Client(proxy), Client(proxy)
        first.create()
        stream = await confirmed(member)
        await first.read()
        later.create(start=9, progress_notify=True)
        await later.read()
        for revision in (6, 9):
            stream.send(rpc.WatchResponse(header=rpc.ResponseHeader(revision=revision)))
        assert [each.header.revision for each in await later.read()] == [9]

    play(scenario)


def test_progress_is_not_below_an_event_that_overtook_it():
    async def scenario(member, proxy):
        client = Client(proxy)
        client.create()
        stream = await confirmed(member)
        await client.read()
        client.ask_progress()
        await until(lambda: len(stream.received) == 2)
        stream.send(progress_at(5))
        stream.send(events(6))
        responses = await client.read(2)
        assert [(each.watch_id, each.header.revision) for each in responses] in ([(0, 6), (-1, 6)], [(-1, 5), (0, 6)])

    play(scenario)


def test_watches_without_a_common_revision_each_get_their_own_progress():
    async def scenario(member, proxy):
        client = Client(proxy)
        client.create()
        fast = await confirmed(member)
        client.create(prev_kv=True)
        slow = await confirmed(member, 1)
        await client.read(2)
        client.ask_progress()
        await until(lambda: len(fast.received) == len(slow.received) == 2)
        fast.send(progress_at(6))
        fast.send(events(7))
        await client.read()
        slow.send(progress_at(6))
        assert [(each.watch_id, each.header.revision) for each in await client.read()] == [(0, 7), (1, 6)]

    play(scenario)


def test_a_watch_gets_no_requested_progress_from_before_its_start():
    async def scenario(member, proxy):
        client = Client(proxy)
        client.create()
        stream = await confirmed(member)
        await client.read()
        client.create(start=9)
        await client.read()
        for asked, (revision, expected) in enumerate([(6, (0, 6)), (8, (-1, 8))], 2):
            client.ask_progress()
            await until(lambda asked=asked: len(stream.received) == asked)
            stream.send(progress_at(revision))
            assert [(each.watch_id, each.header.revision) for each in await client.read()] == [expected]

    play(scenario)


def test_progress_is_answered_if_a_watch_ends_in_the_turn_after_the_request():
    async def scenario(member, proxy):
        client = Client(proxy)
        client.create()
        await confirmed(member)
        await client.read()
        client.ask_progress()
        await asyncio.sleep(0)
        client.cancel(0)
        assert [each.watch_id for each in await client.read(2)] == [0, -1]

    play(scenario)


def test_after_a_restore_new_watches_do_not_join_one_that_waits_for_a_later_revision():
    async def scenario(member, proxy):
        old, first, second = Client(proxy), Client(proxy), Client(proxy)
        old.create()
        (await confirmed(member)).send(events(100))
        await old.read(2)

        first.create()  # The member is at revision 5 again.
        stream = await confirmed(member, 1)
        assert (await first.read())[0].header.revision == 5
        second.create()
        assert (await second.read())[0].header.revision == 5
        stream.send(events(6))
        assert revisions(await first.read()) == revisions(await second.read()) == [6]
        assert len(member.streams) == 2

    play(scenario)


def test_a_watch_does_not_join_one_that_has_only_a_part_of_a_long_history():
    async def scenario(member, proxy):
        member.revision = 5000
        replaying = Client(proxy)
        replaying.create(2)
        (await confirmed(member)).send(events(2, 3))
        await replaying.read(2)

        Client(proxy).create()
        await until(lambda: len(member.streams) == 2)

    play(scenario)


@pytest.mark.parametrize(("backlogs", "is_paused"), [(1, False), (4, True)])
def test_a_quiet_watch_of_a_slow_client_is_paused_last(backlogs, is_paused):
    async def scenario(member, proxy):
        slow = Client(proxy, room=0)
        slow.create()
        busy = await confirmed(member)
        slow.create(prev_kv=True)
        await confirmed(member, 1)
        await slow.read(2)
        busy.send(events(6, value=bytes(backlogs * BACKLOG_BYTES_MAX)))
        await until(lambda: busy.is_closed)
        assert len(slow.stream.shared) == 1
        slow.cancel(0)  # any further response
        assert len(slow.stream.shared) == (0 if is_paused else 1)

    play(scenario)


def test_a_client_can_log_in_again_if_its_token_expired_before_a_pause():
    async def scenario(member, proxy):
        slow = Client(proxy, room=0, token=b"t")
        slow.create()
        (await confirmed(member)).send(events(6, value=bytes(BACKLOG_BYTES_MAX)))
        await slow.read(2)
        slow.stream.on_drain()
        await until(lambda: len(member.streams) == 2 and member.streams[1].received)
        member.streams[1].send(rpc.WatchResponse(watch_id=-1, created=True, canceled=True, cancel_reason="expired"))
        await until(lambda: slow.call.status or slow.call.written)
        assert (slow.call.status, slow.call.written) == ((UNAVAILABLE, "expired"), [])

    play(scenario)


@pytest.mark.parametrize("is_cancelled_by_client", [True, False])
def test_a_call_ends_when_it_has_no_requests_and_no_watches(is_cancelled_by_client):
    async def scenario(member, proxy):
        client = Client(proxy)
        client.create()
        if not is_cancelled_by_client:
            client.stream.on_end()
        stream = await confirmed(member)
        stream.send(events(member.revision + 1))
        await client.read(2)
        assert client.call.status is None
        if is_cancelled_by_client:
            client.cancel(0)
            client.stream.on_end()
        else:
            stream.send(rpc.WatchResponse(canceled=True, compact_revision=9))
        assert [response.canceled for response in await client.read()] == [True]
        assert client.call.status == (0, "")

    play(scenario)


def test_a_call_without_requests_waits_for_its_progress_response():
    async def scenario(member, proxy):
        client = Client(proxy)
        client.ask_progress()
        client.stream.on_end()
        assert [response.watch_id for response in await client.read()] == [-1]
        assert client.call.status == (0, "")

    play(scenario)


def test_a_call_fails_once_if_several_of_its_watches_are_refused():
    async def scenario(member, proxy):
        client = Client(proxy)
        client.create()
        client.create()
        stream = await confirmed(member)
        await client.read(2)
        stream.send(rpc.WatchResponse(created=True, canceled=True, cancel_reason="denied"))
        await until(lambda: client.call.status)
        assert client.call.status == (UNAVAILABLE, "denied")

    play(scenario)
