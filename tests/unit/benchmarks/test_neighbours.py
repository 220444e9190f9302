"""The table of neighbours: its rows, its figures, and its verdicts on real members."""

import itertools
import sys
from pathlib import Path

import pytest

from benchmarks import memory_limit
from benchmarks.go_clients import build_go_client
from benchmarks.member import REFERENCE_VARIABLE
from benchmarks.neighbours import __main__ as table
from benchmarks.neighbours.row_run import RowRun, longest_pause, slowest_work
from benchmarks.neighbours.rows import ROWS, Neighbours, select
from tests.support.machine import go_etcd, need_program


def test_the_rows_cover_all_pairs():
    kinds = ("list", "watch", "resume", "upload", "backup")
    values = (kinds, ("fast", "slow", "hung"), ("grpc", "gateway", "proxy"), (False, True))
    rows = [{one.kind, one.pace, one.route, one.clients > 1} for one, *others in ROWS.values() if not others]

    for first, second in itertools.combinations(values, 2):
        for pair in itertools.product(first, second):
            assert any(row.issuperset(pair) for row in rows), pair


def test_rows_are_selected_by_whole_words():
    assert select(["list-1", "mixed", "list-slow"]) == ["list-slow-1-grpc", "mixed", "list-slow-12-gateway"]
    assert select([]) == list(ROWS)
    with pytest.raises(ValueError, match="no row matches lis;"):
        select(["mixed", "lis"])


def test_the_longest_turn_leaves_out_earlier_pauses_and_waits_for_a_core():
    def page(work, *counts):
        buckets = zip(("0.04", "0.08", "0.16", "+Inf"), counts, strict=True)
        return "".join(f'etcdkit_pause_duration_seconds_bucket{{work="{work}",le="{le}"}} {n}\n' for le, n in buckets)

    before = page("apply", 0, 0, 0, 1)
    after = page("apply", 5, 6, 6, 7) + page("waiting for a core", 0, 0, 1, 1)

    assert longest_pause(before, after, for_core=False) == 0.08
    assert longest_pause(before, after, for_core=True) == 0.16
    assert longest_pause(after, after, for_core=False) is None
    assert slowest_work(before, after + page("answers and events", 9, 9, 9, 9)) == "apply"


def test_the_table_does_not_run_without_a_memory_limit(monkeypatch):
    monkeypatch.setenv(REFERENCE_VARIABLE, "")
    monkeypatch.setattr(memory_limit, "_create_group", lambda *_: None)

    with pytest.raises(table.BenchError, match="cannot enforce"):
        table.run_table(table.parse(["mixed"]))


@pytest.mark.full
@pytest.mark.slow(order=5)
def test_a_row_fails_with_the_error_of_a_neighbour(tmp_path, monkeypatch):
    go_etcd("3.7.5")
    need_program("go")
    monkeypatch.setenv(REFERENCE_VARIABLE, str(Path(sys.executable).with_name("etcd")))
    program = build_go_client("neighbours/*.go", tmp_path / "clients")
    row = RowRun(program, folder=tmp_path, logs=tmp_path, seconds=60, half_core=False)

    verdict = row.run([Neighbours("upload", "fast", 1, "grpc", size=1_800_000)])

    assert verdict.faults[-1].endswith("etcdserver: request is too large")
    assert verdict.peak_bytes > 10 << 20
    assert "serving client traffic" in (tmp_path / "a.log").read_text()
