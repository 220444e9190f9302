"""The response to a write cannot wait for memory. So few large ones are built before the transport counts them."""

import itertools

import pytest

from etcdkit.pb.rpc_pb2 import DeleteRangeRequest
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run
from tests.unit.server.requests.clients import open_clients


def delete(clients, key):
    call_id, request = clients.call_id(), DeleteRangeRequest(key=key, prev_kv=True)
    clients.service.submit(call_id, kinds.DELETE_RANGE, request, request.SerializeToString())
    return call_id


@pytest.mark.parametrize(
    ("value_sizes", "seconds_per_entry", "responses_per_turn"),
    [
        ([1_000_000] * 10, 0.002, [3, 3, 3, 1]),
        ([4200] * 10, 0.002, [3, 3, 3, 1]),
        ([4000] * 10, 0.002, [10]),
        ([4200] * 10, 0.0, [10]),
        ([4200] * 3 + [1] * 7, 0.002, [3, 7]),
    ],
    ids=["large", "above the limit", "below the limit", "fast", "small again"],
)
def test_small_writes_with_large_responses_are_spread_over_turns(
    tmp_path, value_sizes, seconds_per_entry, responses_per_turn
):
    ticks = itertools.count()

    async def scenario():
        async with open_clients(tmp_path, stopwatch=lambda: next(ticks) * seconds_per_entry) as clients:
            for number, size in enumerate(value_sizes):
                await clients.answer(clients.put(b"%d" % number, bytes(size)))
            clients.deliveries.clear()

            call_ids = [delete(clients, b"%d" % number) for number in range(len(value_sizes))]

            for call_id, size in zip(call_ids, value_sizes, strict=True):
                assert (await clients.answer(call_id)).size > size
            assert [len(each) for each in clients.deliveries] == responses_per_turn

    run(scenario())
