from etcdkit.api.dashboard.numbers import read_numbers, read_release

TEXT = """# HELP etcd_mvcc_put_total Total
# TYPE etcd_mvcc_put_total counter
etcd_mvcc_put_total 12
etcd_mvcc_put_total_of_others 3
etcd_debugging_mvcc_range_total 4
etcd_server_quota_backend_bytes 2.147483648e+09
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 5
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.002"} 9
etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"} 9
"""


def test_counters_and_histograms() -> None:
    assert read_numbers(TEXT) == {"puts": 12, "reads": 4, "quota": 2147483648, "fsync": [[0.001, 5], [0.002, 9]]}


def test_another_text_has_no_numbers() -> None:
    assert read_numbers("404 page not found") == {}


def test_a_release_is_known_only_from_its_metric():
    assert read_release(TEXT + 'etcdkit_release_info{release="1.2.3"} 1\n') == "1.2.3"
    assert read_release(TEXT) == ""
