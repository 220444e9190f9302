"""The calls of locks and elections inside a member: answers and errors."""

from pathlib import Path

import pytest

from etcdkit.api.v3.queue_calls import QueueCalls
from etcdkit.base.errors import UNKNOWN, EtcdError
from etcdkit.client.rpc.method import KV_PUT
from etcdkit.client.rpc.request import put_request, watch_request
from tests.support.event_loop import run
from tests.support.server.running_server import running_server
from tests.unit.api.v3.fake_call import FakeCall


def test_errors_keep_their_text_and_lose_their_code(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (_, api):
            calls = QueueCalls(api.local, FakeCall())
            assert (await calls.call(KV_PUT, put_request(b"k"))).header.revision == 2
            with pytest.raises(EtcdError, match="etcdserver: requested lease not found") as caught:
                await calls.call(KV_PUT, put_request(b"k", lease=5))
            assert caught.value.code == UNKNOWN

    run(scenario())


def test_a_closed_watch_leaves_no_watcher(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path) as (server, api):
            watch = QueueCalls(api.local, FakeCall()).watch(watch_request(b"k"))
            assert (await watch.read()).created
            assert server.watches.watcher_count == 1
            watch.close()
            assert server.watches.watcher_count == 0

    run(scenario())
