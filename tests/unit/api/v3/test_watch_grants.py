"""When a watch needs a grant, and how long it keeps one. The fast lane is closed."""

import pytest

from etcdkit.api.v3.watch_grants import GRANTED_STEPS_MAX
from tests.support.transport.by_hand import MIB, in_use
from tests.unit.api.v3.fake_call import FakeCall
from tests.unit.api.v3.large_revisions import count_events, delete_keys, put_keys
from tests.unit.api.v3.watch_server import create, fill_all


def grant_once(server, *requests):
    """Let a call wait for its grant, and fill the pool again. Return the call, and what empties the pool."""
    release, handler = fill_all(server.budget), server.open(FakeCall())
    for request in requests:
        handler.on_message(request)
    server.turns.run()
    assert handler.is_paused and not any(count_events(handler))
    release()
    while handler.is_paused:
        server.turns.callbacks.pop(0)()
    return handler, server.budget.open_accounts("slow:1").streams.take(server.budget.total_bytes).release


def test_a_grant_expires_if_its_call_never_fills(server):
    server.put(b"a", bytes(MIB))  # one step for each watch
    handler, release = grant_once(server, *[create(key=b"a", start_revision=1)] * (GRANTED_STEPS_MAX + 5))

    server.turns.run()
    assert handler.is_paused and len(handler.call.take()) == GRANTED_STEPS_MAX

    release()
    server.turns.run()
    assert len(handler.call.take()) == 5


@pytest.mark.parametrize("server", [{"slice_kvs": 2}], indirect=True)
def test_a_call_keeps_its_turn_if_its_grant_expires_while_the_response_is_built(server):
    count = 3 * GRANTED_STEPS_MAX
    put_keys(server, count, 1)
    delete_keys(server)
    handler, release = grant_once(server, create(key=b"a", range_end=b"b", prev_kv=True, start_revision=count + 2))

    server.turns.run()

    assert count_events(handler) == [count]
    release()
    assert not in_use(server.budget)


@pytest.mark.parametrize("is_exhausted", [False, True])
def test_a_stream_that_drains_at_once_waits_if_the_pool_is_exhausted(server, is_exhausted):
    fill_all(server.budget)
    server.budget.open_accounts("slow:1").streams.add(3 * server.budget.total_bytes if is_exhausted else MIB)
    handler = server.open(FakeCall(room=1))
    handler.on_message(create(key=b"a"))
    server.put(b"a", bytes(MIB))

    handler.on_drain()
    server.turns.run()

    assert (handler.is_paused, count_events(handler)) == (is_exhausted, [0] if is_exhausted else [0, 1])
