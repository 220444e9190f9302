"""RangeStream: the next message is made when the one before has left; who may not read, or not any more, is told."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from etcdkit.api.v3.range_stream import check_stream_request
from etcdkit.base.errors import INVALID_ARGUMENT, OUT_OF_RANGE, UNIMPLEMENTED, EtcdError
from etcdkit.embed.grpc_methods import GrpcApi
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.rpc_pb2 import PutRequest, RangeRequest
from etcdkit.server.server import Server
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run, until
from tests.support.server.running_server import running_server
from tests.support.transport import by_hand
from tests.unit.api.v3.auth_calls import open_auth_world
from tests.unit.api.v3.fake_call import FakeCall

PATH = b"/etcdserverpb.KV/RangeStream"
KEYS = 20
ALL = RangeRequest(key=b"a", range_end=b"b")


async def fill(server: Server) -> int:
    """Put values of 100 kB each, and return the revision after that."""
    revision = 0
    for number in range(KEYS):
        answer = await server.service.call(kinds.PUT, PutRequest(key=b"a%02d" % number, value=b"x" * 100_000))
        revision = answer.revision
    return revision


def begin(api: GrpcApi, call: FakeCall, request: RangeRequest) -> Any:
    method: Any = api.methods[PATH]
    handler = method.handler(call)
    handler.on_message(request.SerializeToString())
    handler.on_end()
    return handler


def parts(messages: Sequence[bytes]) -> list[pb.RangeResponse]:
    return [pb.RangeStreamResponse.FromString(message).range_response for message in messages]


def test_merged_it_is_the_answer_of_a_range(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            revision = await fill(server)
            for request in (
                ALL,
                RangeRequest(key=b"a", range_end=b"b", limit=7),
                RangeRequest(key=b"a", range_end=b"b", keys_only=True, serializable=True),
                RangeRequest(key=b"a", range_end=b"b", count_only=True),
                RangeRequest(key=b"a", range_end=b"b", revision=5, sort_order=RangeRequest.ASCEND),
                RangeRequest(key=b"none"),
            ):
                call = FakeCall()
                begin(api, call, request)
                await until(lambda call=call: call.status is not None)  # type: ignore[misc]

                assert call.status == (0, "")
                whole = pb.RangeResponse.FromString(server.store.range(request).body)
                whole.header.CopyFrom(parts(call.written)[-1].header)
                merged = pb.RangeStreamResponse.FromString(b"".join(call.written)).range_response
                assert merged == whole, request
                *before, last = parts(call.written)
                assert all(not part.HasField("header") and not part.more and not part.count for part in before)
                assert (last.header.revision, last.header.member_id) == (revision, server.member_id)

    run(scenario())


def test_a_reader_who_takes_nothing_costs_one_message(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            await fill(server)
            call = FakeCall(room=1)
            handler = begin(api, call, ALL)
            await until(lambda: len(call.written) == 1)
            await server.service.wait_linearizable()  # many turns of the loop
            assert len(call.written) == 1

            for taken in range(2, 4):
                call.room = 1
                handler.on_drain()
                await until(lambda taken=taken: len(call.written) == taken)  # type: ignore[misc]
                await server.service.wait_linearizable()
                assert len(call.written) == taken

            handler.on_close(8)
            call.closed = True
            await server.service.wait_linearizable()
            assert len(call.written) == 3 and call.status is None

    run(scenario())


def test_without_room_in_the_budget_nothing_is_made(tmp_path: Path) -> None:
    """Each of thousands of streams would cost a message."""

    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            await fill(server)
            release = by_hand.fill(server.budget, "streams")
            cancelled, patient = FakeCall(), FakeCall()
            handlers = [begin(api, call, ALL) for call in (cancelled, patient)]
            await until(lambda: server.budget.streams.waiting_count == 2)
            handlers[0].on_close(8)
            await until(lambda: server.budget.streams.waiting_count == 1)
            assert not patient.written

            release()
            await until(lambda: patient.status == (0, ""))
            assert not cancelled.written and not by_hand.in_use(server.budget)

    run(scenario())


def test_compaction_ends_a_stream_that_is_behind_it(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            await fill(server)
            call = FakeCall(room=1)
            handler = begin(api, call, ALL)
            await until(lambda: len(call.written) == 1)
            revision = await fill(server)
            await server.service.call(kinds.COMPACTION, pb.CompactionRequest(revision=revision))

            call.room = 100
            handler.on_drain()
            await until(lambda: call.status is not None)
            assert call.status == (OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted")

    run(scenario())


@pytest.mark.parametrize(
    ("request_", "code", "text"),
    [
        (RangeRequest(), INVALID_ARGUMENT, "etcdserver: key is not provided"),
        (RangeRequest(key=b"a", revision=99), OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision"),
    ],
)
def test_what_a_range_refuses_it_refuses(tmp_path: Path, request_: RangeRequest, code: int, text: str) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (_, api):
            call = FakeCall()
            begin(api, call, request_)
            await until(lambda: call.status is not None)
            assert call.status == (code, text) and not call.written

    run(scenario())


def test_what_needs_all_of_the_range_at_hand_is_refused() -> None:
    sort, filters = "RangeStream does not support custom sort orders", "RangeStream does not support revision filters"
    for request, text in (
        (RangeRequest(key=b"a", sort_order=RangeRequest.DESCEND), sort),
        (RangeRequest(key=b"a", sort_order=RangeRequest.ASCEND, sort_target=RangeRequest.MOD), sort),
        (RangeRequest(key=b"a", range_end=b"b", sort_target=RangeRequest.VALUE), sort),
        (RangeRequest(key=b"a", min_mod_revision=1), filters),
        (RangeRequest(key=b"a", max_mod_revision=1), filters),
        (RangeRequest(key=b"a", min_create_revision=1), filters),
        (RangeRequest(key=b"a", max_create_revision=1), filters),
    ):
        with pytest.raises(EtcdError) as refused:
            check_stream_request(request)
        assert (refused.value.code, refused.value.text) == (UNIMPLEMENTED, text)
    check_stream_request(RangeRequest(key=b"a", sort_target=RangeRequest.VALUE))  # one key has no order


def test_permissions(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_auth_world(tmp_path) as world:
            await fill(world.server)
            await world.switch_on()

            async def status(token: bytes | None, request: RangeRequest) -> tuple[int, str] | None:
                call = FakeCall(metadata={} if token is None else {b"token": token})
                begin(world.api, call, request)
                await until(lambda: call.status is not None)
                return call.status

            user = world.tokens["u"]  # may read a, and nothing behind it
            assert await status(user, RangeRequest(key=b"a")) == (0, "")
            assert await status(user, ALL) == (7, "etcdserver: permission denied")
            assert await status(None, ALL) == (3, "etcdserver: user name is empty")
            for serializable in (False, True):
                request = RangeRequest(key=b"a", serializable=serializable)
                assert await status(b"x.1", request) == (16, "etcdserver: invalid auth token")

            # A new password ends it at once, also if its client does not read.
            call = FakeCall(room=1, metadata={b"token": world.tokens["root"]})
            begin(world.api, call, ALL)
            await until(lambda: len(call.written) == 1)
            await world.ask("Auth/RoleAdd", pb.AuthRoleAddRequest(name=b"other"), "root")
            assert call.status is None
            await world.ask("Auth/UserChangePassword", pb.AuthUserChangePasswordRequest(name=b"root"), "root")
            assert call.status == (14, "etcdserver: access was withdrawn")

    run(scenario())


def test_who_asks_for_a_leader_is_told_that_there_is_none(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path, elect=False) as (server, api):
            await until(lambda: not server.replay.is_running)
            request = RangeRequest(key=b"a", serializable=True)
            asking, content = FakeCall(metadata={b"hasleader": b"true"}), FakeCall()
            begin(api, asking, request)
            begin(api, content, request)
            await until(lambda: asking.status is not None and content.status is not None)
            assert asking.status == (14, "etcdserver: no leader")
            assert content.status == (0, "") and len(content.written) == 1

    run(scenario())
