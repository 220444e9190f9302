"""Times of requests, by their outcomes."""

from etcdkit.base.errors import Compacted, LeaseNotFound, Timeout
from etcdkit.server.requests.request_times import RequestTimes
from etcdkit.state.mvcc.answer import Answer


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
