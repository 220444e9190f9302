"""Counts of requests; `compat/v2/test_v2_proxy_real.py` compares their names with etcd's."""

from etcdkit.proxy.v2.metrics import ZERO_ENDPOINTS, RequestCounts


def test_each_request_is_counted() -> None:
    counts = RequestCounts()
    counts.count_request("GET")
    counts.count_handled("GET", 404, 0.001)
    counts.count_dropped("PUT", ZERO_ENDPOINTS)

    lines = counts.text().decode().splitlines()

    assert 'etcd_proxy_requests_total{method="GET"} 1' in lines
    assert 'etcd_proxy_handled_total{code="404",method="GET"} 1' in lines
    assert 'etcd_proxy_dropped_total{method="PUT",proxying_error="zero_endpoints"} 1' in lines
    assert 'etcd_proxy_handling_duration_seconds_bucket{method="GET",le="0.0005"} 0' in lines
    assert 'etcd_proxy_handling_duration_seconds_bucket{method="GET",le="+Inf"} 1' in lines


def test_invented_methods_take_no_memory() -> None:
    counts = RequestCounts()
    for number in range(3):
        counts.count_request(f"X{number}")

    assert 'etcd_proxy_requests_total{method="other"} 3' in counts.text().decode().splitlines()
