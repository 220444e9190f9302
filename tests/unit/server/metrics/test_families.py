"""/metrics of a member, and the text format. test_ops_real.py compares families with the real etcd's."""

import math
import subprocess
import sys
from bisect import bisect_left
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st
from prometheus_client.core import CounterMetricFamily
from prometheus_client.parser import text_string_to_metric_families

from etcdkit.embed.ops import ServerOps
from etcdkit.server.metrics.families import FAMILIES
from etcdkit.server.metrics.histogram import Histogram, exponential_buckets
from etcdkit.server.metrics.readers import method_labels, time_methods
from etcdkit.server.metrics.source import APPLY_BUCKETS, DISK_BUCKETS
from etcdkit.server.metrics.text_format import build_family, format_float, write_collected
from tests.support.event_loop import run
from tests.support.reference import REPOSITORY
from tests.support.server.running_server import running_server


class Counts:
    started = 3
    messages_received = 4
    messages_sent = 5
    bytes_received = 60
    bytes_sent = 70
    handled = {0: 2, 5: 1}
    client_versions = {None: 2, b"3.5": 1}
    observe: Callable[[float], None] | None = None


def with_server(test):
    """Run a test with a member that leads its own cluster."""

    def in_a_loop(tmp_path):
        async def scenario():
            async with running_server(tmp_path) as (server, _):
                test(server)

        run(scenario())

    return in_a_loop


def lines_of(server) -> list[str]:
    return ServerOps(server).metrics_text().decode().splitlines()


@with_server
def test_plain_numbers(server) -> None:
    server.store.counters.puts, server.store.counters.ranges = 2, 9
    lines = lines_of(server)

    assert "# TYPE etcd_mvcc_put_total counter" in lines
    assert "etcd_mvcc_put_total 2" in lines
    assert "# TYPE etcd_server_proposals_applied_total gauge" in lines
    assert "etcd_server_quota_backend_bytes 2.147483648e+09" in lines
    assert {"etcd_mvcc_range_total 9", "etcd_debugging_mvcc_range_total 9"} <= set(lines)


@with_server
def test_every_family_of_the_table_reads_a_value_of_its_kind(server) -> None:
    shown = [line.split()[2] for line in lines_of(server) if line.startswith("# TYPE")]
    assert len(shown) == len(set(shown))
    for family in FAMILIES:
        value = family.read(server)
        if value is None:
            assert "From 3." in family.help or family.labels or family.name in shown
        elif family.labels:
            assert isinstance(value, dict | list), family.name
        else:
            assert isinstance(value, Histogram) == (family.kind == "histogram"), family.name


@with_server
def test_families_without_children_are_not_shown(server) -> None:
    assert not any("etcd_network_active_peers" in line for line in lines_of(server))
    server.peers.network.metrics().active[0xB] = 1

    assert 'etcd_network_active_peers{Local="d46c78f094ae4bda",Remote="b"} 1' in lines_of(server)


@with_server
def test_histograms_add_up_and_end_in_infinity(server) -> None:
    server.metrics.snap_fsync_duration_seconds.observe_many([0.001, 0.0015, 100.0])
    name = "etcd_snap_fsync_duration_seconds"
    lines = [line for line in lines_of(server) if line.startswith(name)]

    assert lines[:3] == [
        f'{name}_bucket{{le="0.001"}} 1',
        f'{name}_bucket{{le="0.002"}} 2',
        f'{name}_bucket{{le="0.004"}} 2',
    ]
    assert lines[-3:] == [f'{name}_bucket{{le="+Inf"}} 3', f"{name}_sum 100.0025", f"{name}_count 3"]


@with_server
def test_labels_are_sorted_and_le_is_last(server) -> None:
    server.metrics.apply_duration_seconds[("v3", "Put", "true")] = Histogram(APPLY_BUCKETS)
    line = 'etcd_server_apply_duration_seconds_bucket{op="Put",success="true",version="v3",le="0.0001"} 0'

    assert line in lines_of(server)


@with_server
def test_identities_are_labels(server) -> None:
    lines = lines_of(server)

    assert 'etcd_server_id{server_id="d46c78f094ae4bda"} 1' in lines
    assert f'etcd_server_version{{server_version="{server.settings.behavior.version}"}} 1' in lines
    assert not any('cluster_version=""' in line for line in lines)


@with_server
def test_grpc_methods_are_shown_with_every_code(server) -> None:
    server.metrics.grpc_methods = {b"/etcdserverpb.KV/Put": Counts()}
    lines = lines_of(server)
    labels = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"'

    assert f"grpc_server_started_total{{{labels}}} 3" in lines
    assert f'grpc_server_handled_total{{grpc_code="OK",{labels}}} 2' in lines
    assert f'grpc_server_handled_total{{grpc_code="NotFound",{labels}}} 1' in lines
    assert sum(line.startswith("grpc_server_handled_total") for line in lines) == 17
    assert "etcd_network_client_grpc_received_bytes_total 60" in lines
    assert "etcd_network_client_grpc_sent_bytes_total 70" in lines


def test_kinds_of_methods() -> None:
    assert method_labels(b"/etcdserverpb.Watch/Watch") == ("bidi_stream", "etcdserverpb.Watch", "Watch")
    assert method_labels(b"/etcdserverpb.Maintenance/Snapshot")[0] == "server_stream"
    assert method_labels(b"/grpc.health.v1.Health/Check") == ("unary", "grpc.health.v1.Health", "Check")


@with_server
def test_health_checks_are_shown(server) -> None:
    server.metrics.health.record(kind="readyz", name="linearizable_read", passed=False)
    lines = lines_of(server)

    assert 'etcd_server_healthcheck{name="linearizable_read",type="readyz"} 0' in lines
    assert 'etcd_server_healthchecks_total{name="linearizable_read",status="error",type="readyz"} 1' in lines


@with_server
def test_numbers_are_read_at_each_scrape(server) -> None:
    ops = ServerOps(server)
    ops.metrics_text()
    server.store.counters.puts = 2

    assert b"\netcd_mvcc_put_total 2\n" in ops.metrics_text()


def test_two_members_of_one_process_do_not_meet(tmp_path) -> None:
    async def scenario():
        async with running_server(tmp_path / "a") as (first, _), running_server(tmp_path / "b") as (second, _):
            first.store.counters.puts, second.store.counters.puts = 1, 2

            assert "etcd_mvcc_put_total 1" in lines_of(first)
            assert "etcd_mvcc_put_total 2" in lines_of(second)

    run(scenario())


@with_server
def test_prometheus_reads_it(server) -> None:
    text = ServerOps(server).metrics_text().decode()
    families = {family.name: family for family in text_string_to_metric_families(text)}

    assert families["etcd_disk_wal_write_bytes_total"].type == "gauge"
    assert families["etcd_mvcc_put"].type == "counter"
    assert not any(name.endswith("_created") for name in families)
    assert {"process_resident_memory_bytes", "process_open_fds", "os_fd_limit"} <= set(families)


# --- The text format


def test_counters_of_prometheus_client_keep_their_total() -> None:
    family = CounterMetricFamily("x", "help\nof \\ x", value=1)

    assert write_collected(family).text == "# HELP x_total help\\nof \\\\ x\n# TYPE x_total counter\nx_total 1\n"


def test_label_values_are_escaped() -> None:
    family = build_family("x", "gauge", "", {('a"b\\c\n',): 1}, ("l",))

    assert family.text.splitlines()[-1] == 'x{l="a\\"b\\\\c\\n"} 1'


def test_each_scrape_has_the_present_values() -> None:
    histogram = Histogram((0.5, 2.0))
    for count in (1, 2):
        histogram.observe(1.5)

        lines = build_family("x", "histogram", "", {("b", "a"): histogram}, ("to", "from")).text.splitlines()

        assert lines[2:] == [
            'x_bucket{from="a",to="b",le="0.5"} 0',
            f'x_bucket{{from="a",to="b",le="2"}} {count}',
            f'x_bucket{{from="a",to="b",le="+Inf"}} {count}',
            f'x_sum{{from="a",to="b"}} {1.5 * count:g}',
            f'x_count{{from="a",to="b"}} {count}',
        ]


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (0, "0"),
        (-0.0, "0"),
        (1.0, "1"),
        (-3, "-3"),
        (999_999, "999999"),
        (1_000_000, "1e+06"),
        (1_234_567, "1.234567e+06"),
        (2_147_483_648, "2.147483648e+09"),
        (1.8446744073709552e19, "1.8446744073709552e+19"),
        (0.001, "0.001"),
        (0.0001, "0.0001"),
        (8.4083e-05, "8.4083e-05"),
        (1e-100, "1e-100"),
        (0.0029162790000000004, "0.0029162790000000004"),
        (123456.789, "123456.789"),
        (1234567.5, "1.2345675e+06"),
        (-1234567.5, "-1.2345675e+06"),
        (math.inf, "+Inf"),
        (-math.inf, "-Inf"),
        (math.nan, "NaN"),
    ],
)
def test_numbers_as_go_prints_them(value: float, text: str) -> None:
    assert format_float(value) == text


@given(st.floats(allow_nan=False))
def test_what_is_printed_is_read_back(value: float) -> None:
    assert float(format_float(value)) == value


# --- The histogram


def test_buckets_grow_by_a_factor() -> None:
    assert exponential_buckets(0.001, 2, 4) == (0.001, 0.002, 0.004, 0.008)
    assert len(DISK_BUCKETS) == 14 and DISK_BUCKETS[-1] == 8.192


@given(st.lists(st.floats(min_value=0, max_value=100)))
def test_a_histogram_counts_as_a_naive_one(values: list[float]) -> None:
    histogram = Histogram(DISK_BUCKETS)
    histogram.observe_many(values)

    naive = [0] * (len(DISK_BUCKETS) + 1)
    for value in values:
        naive[bisect_left(DISK_BUCKETS, value)] += 1
        bucket = next((i for i, bound in enumerate(DISK_BUCKETS) if value <= bound), len(DISK_BUCKETS))
        assert bucket == bisect_left(DISK_BUCKETS, value)
    assert histogram.counts == naive
    assert histogram.count == len(values)


@with_server
def test_requests_are_counted_by_what_the_client_says_of_itself(server) -> None:
    server.metrics.grpc_methods = {
        b"/etcdserverpb.KV/Put": Counts(),
        b"/etcdserverpb.KV/Range": Counts(),
        b"/etcdserverpb.Watch/Watch": Counts(),
    }

    lines = [line for line in lines_of(server) if "client_requests_total{" in line]

    assert lines == [
        'etcd_server_client_requests_total{client_api_version="3.5",type="stream"} 1',
        'etcd_server_client_requests_total{client_api_version="unknown",type="stream"} 2',
        'etcd_server_client_requests_total{client_api_version="3.5",type="unary"} 2',
        'etcd_server_client_requests_total{client_api_version="unknown",type="unary"} 4',
    ]


@with_server
def test_handling_times_are_shown_for_every_method_once_they_are_wanted(server) -> None:
    method = Counts()
    server.metrics.grpc_methods = {b"/etcdserverpb.KV/Put": method}
    time_methods(server.metrics)
    name = 'grpc_server_handling_seconds_count{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}'

    assert f"{name} 0" in lines_of(server)
    assert method.observe is not None
    method.observe(0.3)
    assert f"{name} 1" in lines_of(server)


def test_the_documentation_is_fresh() -> None:
    done = subprocess.run(
        [sys.executable, "tools/generate_metrics_doc.py", "--check"], cwd=REPOSITORY, capture_output=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, b"")
