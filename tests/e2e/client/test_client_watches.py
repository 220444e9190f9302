"""Watches of the Python client at a server's stream limit, with interrupted reads, and with short reads."""

import asyncio
import gc
import sys
import threading
from contextlib import AsyncExitStack, contextmanager, suppress
from itertools import count

import pytest

from etcdkit import AsyncClient, Compacted, put
from etcdkit.client.rpc.pool import Pool
from etcdkit.testing import EtcdServer
from tests.e2e.client.endings import is_in_finalizer
from tests.support.patience import PATIENCE_SECONDS, until, wait_until

pytestmark = pytest.mark.slow(order=5)


@pytest.fixture(scope="module")
def server():
    with EtcdServer(flags=["--max-concurrent-streams=10"]) as server:
        yield server


@pytest.fixture
def client(server):
    with server.client(timeout=PATIENCE_SECONDS) as client:
        yield client


def test_watches_leave_room_for_other_calls(server, http2):
    async def scenario():
        async with AsyncClient(server.endpoint, timeout=PATIENCE_SECONDS) as client, AsyncExitStack() as stack:
            watches = await asyncio.gather(*(stack.enter_async_context(client.watch("a")) for _ in range(40)))
            revision = await client.put("a", "1")
            await client.rpc.lease.keep_alive_once(await client.grant_lease(600))
            assert {(await each.read(PATIENCE_SECONDS)).kv.mod_revision for each in watches} == {revision}
            overflow = client.rpc._pool.find_ready(0)._overflow
            assert len(overflow) == 4
        await until(lambda: not any(channel.is_connected for channel in overflow))

    asyncio.run(scenario())


@contextmanager
def interrupted_at(place):
    """Raise KeyboardInterrupt at the nth place of etcdkit where Python runs signal handlers, and catch it."""
    places, raised = count(), []

    def profile(frame, event, _):
        if event in ("call", "c_return") and frame.f_globals["__name__"].startswith("etcdkit."):
            if frame.f_code.co_name != "<genexpr>" and not is_in_finalizer(frame) and next(places) == place:
                raised.append(frame.f_code.co_name)
                raise KeyboardInterrupt

    with suppress(KeyboardInterrupt):
        sys.setprofile(profile)
        try:
            yield raised
        finally:
            sys.setprofile(None)


def test_an_interrupted_read_skips_and_repeats_nothing(http2, client):
    for place in count():
        with client.watch(prefix="k/") as changes:
            revision = client.txn().then(put("k/1", ""), put("k/2", "")).commit().revision
            seen = []
            with interrupted_at(place) as raised:
                for _ in range(2):
                    seen.append(changes.read(PATIENCE_SECONDS))
            assert changes.revision == (revision - 1 if raised else revision), raised
            client.put("k/3", "")
            while not seen or seen[-1].kv.name != "k/3":
                seen.append(changes.read(PATIENCE_SECONDS))
            assert [each.kv.name for each in seen] == ["k/1", "k/2", "k/3"], raised
        if not raised:
            break
    assert place > 50


@pytest.mark.filterwarnings("ignore::ResourceWarning")  # an interrupted `close` leaves a socket to the collector
def test_an_interrupted_read_does_not_hide_a_compaction(client):
    client.put("a", "1")
    client.maintenance.compact(client.put("a", "2"))
    for place in count():
        with client.watch("a", since=1) as changes:
            with suppress(Compacted), interrupted_at(place) as raised:
                changes.read(PATIENCE_SECONDS)
            with pytest.raises(Compacted):
                changes.read(PATIENCE_SECONDS)
        if not raised:
            break
    gc.collect()


def test_a_short_read_does_not_wait_for_a_slow_connection(client, monkeypatch):
    revision, may_connect, dial, dials = client.put("a", "1"), threading.Event(), Pool.dial, []

    def slow_dial(*arguments):
        dials.append(may_connect.wait(PATIENCE_SECONDS))
        return dial(*arguments)

    monkeypatch.setattr(Pool, "dial", slow_dial)
    changes = client.watch("a", since=revision)
    for _ in range(3):
        with pytest.raises(TimeoutError):
            changes.read(0.01)
    assert not dials
    may_connect.set()
    assert wait_until(lambda: changes.read(0), ignoring=TimeoutError).kv.mod_revision == revision
