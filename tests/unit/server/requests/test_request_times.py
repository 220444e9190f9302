"""Times of requests: their outcomes, and that nothing is kept of a request without a result."""

from __future__ import annotations

import asyncio

from etcdkit.base.errors import Compacted, LeaseNotFound, Timeout
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.requests.request_times import RequestTimes
from etcdkit.server.requests.responses import Responses
from etcdkit.state.mvcc.answer import Answer
from tests.unit.event_loop import run


def test_a_write_fails_only_if_it_is_not_applied_and_a_read_with_any_error():
    histograms, clock = {}, iter([1.0, 2.0, 3.0, 4.0, 10.0])
    times = RequestTimes(histograms, clock.__next__)
    for call_id, request_type in enumerate(["Put", "Put", "Range", "Range"]):
        times.begin(call_id, request_type)
    times.end(list(enumerate([LeaseNotFound(), Timeout(), Compacted(), Answer(1, b""), Answer(1, b"")])))

    assert {labels: histogram.sum for labels, histogram in histograms.items()} == {
        ("Put", "true"): 9.0,
        ("Put", "false"): 8.0,
        ("Range", "false"): 7.0,
        ("Range", "true"): 6.0,
    }


def test_a_deferred_read_is_forgotten():
    async def scenario():
        histograms = {}
        responses = Responses(asyncio.get_running_loop(), RequestTimes(histograms, float))
        responses.connect(ApiListener(is_deferred=lambda call_id: call_id == 1))
        for call_id in (1, 2):
            responses.times.begin(call_id, "Range")

        assert [responses.is_deferred(call_id) for call_id in (1, 2)] == [True, False]
        responses.deliver([(1, Answer(1, b"")), (2, Answer(1, b""))])
        assert histograms["Range", "true"].count == 1

    run(scenario())
