"""Candidates for a lock, on a whole member without listeners."""

import asyncio
import os
import signal
from pathlib import Path

import pytest

from etcdkit.api.v3.queue_calls import QueueCalls, local_queue
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdctl.command.candidate import Candidate, session_lease
from etcdkit.cli.etcdctl.interruption import Interrupted
from etcdkit.client.aio.runtime import AsyncFlag
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.embed.grpc_methods import GrpcApi
from tests.support.event_loop import run, until
from tests.support.server.running_server import running_server
from tests.unit.api.v3.fake_call import FakeCall


async def new_candidate(api: GrpcApi, lost: AsyncFlag) -> Candidate:
    """Return a candidate whose lease is lost when `lost` is set."""
    lease = session_lease(AsyncRpcClient())
    lease.id, lease.lost = await local_queue(api.local, FakeCall(), b"q").grant(), lost
    return Candidate(QueueCalls(api.local, FakeCall()), lease, b"q")


def test_a_signal_ends_the_waiting_and_the_holding(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            lost = AsyncFlag()
            first = await new_candidate(api, lost)
            place = await first.acquire(b"value", lost_text="")
            second = await new_candidate(api, lost)
            waiting = asyncio.ensure_future(second.acquire(lost_text=""))
            await until(lambda: server.watches.watcher_count == 1)
            os.kill(os.getpid(), signal.SIGTERM)
            with pytest.raises(Interrupted):
                await waiting
            first = await new_candidate(api, lost)  # the handler of a process belongs to its last candidate
            holding = asyncio.ensure_future(first.hold(place, lost_text=""))
            await asyncio.sleep(0)
            assert (await first.queue.first()).kvs[0].value == b"value"
            os.kill(os.getpid(), signal.SIGINT)
            await holding
            assert not (await first.queue.first()).kvs
            lost.set()

    run(scenario())


def test_nothing_is_held_without_the_lease(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            lost = AsyncFlag()
            first, second = await new_candidate(api, lost), await new_candidate(api, lost)
            held = await first.acquire(lost_text="")
            waiting = asyncio.ensure_future(second.acquire(lost_text="lost while it waited"))
            await until(lambda: server.watches.watcher_count == 1)
            for place in (await second.queue.enter(second._lease.id), held):
                await first.queue.leave(place.key, place.revision)
            with pytest.raises(Exit, match="lost while it waited"):
                await waiting
            lost.set()
            with pytest.raises(Exit, match="lost while it held"):
                await first.hold(held, lost_text="lost while it held")

    run(scenario())
