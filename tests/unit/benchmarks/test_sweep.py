"""The sweep: its arithmetic, its pages, and that a wrong answer fails a row."""

import shutil
import sys
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from itertools import repeat
from pathlib import Path

import pytest

from benchmarks import environments
from benchmarks.member import REPOSITORY
from benchmarks.process import BenchError
from benchmarks.sweep import __main__ as sweep
from benchmarks.sweep import manual, report
from benchmarks.sweep.__main__ import main
from benchmarks.sweep.measure import Result, measure
from benchmarks.sweep.row import NO_PEER, OURS, Cost, Lab, Lacking, Row
from benchmarks.sweep.rows import TABLES, reads
from benchmarks.sweep.servers import filled
from benchmarks.sweep.shapes import draw_shape
from etcdkit.pb import rpc_pb2

ROWS = {row.name: row for table in TABLES for row in table}
SHAPE = replace(draw_shape(1), scale=1.0)


@pytest.fixture
def lab(tmp_path):
    with ExitStack() as stack:
        yield Lab(tmp_path, Path(sys.executable).parent, stack)


class Clock:
    seconds = 0.0

    def cpu_seconds(self):
        return self.seconds


def costing(seconds_of, cost):
    def prepare(clock, case):
        def action():
            clock.seconds += seconds_of(case)

        return action

    return Row("made-up", 11, "keys", lambda case: Clock(), prepare, cost)


def result(name, **seconds):
    return Result(row=ROWS[name], sizes=(1, 10), seconds=seconds)


def test_names_are_unique():
    assert len(ROWS) == sum(map(len, TABLES))


def test_the_seed_alone_decides_the_keys():
    first, again, other = (draw_shape(seed).pairs(500) for seed in (1, 1, 2))

    assert first == again != other
    assert len(dict(first)) == 500 and first != sorted(first)


def test_a_command_is_measured_without_its_start(lab):
    row = costing(lambda case: 50 + case.size * 2 if case.side == OURS else 5 + case.size, Cost.COMMAND)

    assert measure(row, lab, SHAPE, 2).seconds == {OURS: (20, 218), "3.7.5": (10, 109)}


@pytest.mark.parametrize(
    ("large", "lines"),
    [
        (160, ["Growth above 12: none."]),
        (
            210,
            [
                "Growth above 12: none.",
                "Growth that the noise of a start leaves open: made-up 22.0, or as little as 10.0.",
            ],
        ),
        (300, ["Growth above 12: made-up 40.0."]),
    ],
)
def test_the_noise_of_a_start_is_told_from_growth(lab, large, lines):
    turns = {1: iter([100, 100, 106, 103, 150]), 11: repeat(105), 110: repeat(large)}  # the first is the warm-up
    row = replace(costing(lambda case: next(turns[case.size]), Cost.COMMAND), peers=NO_PEER)

    assert report.summary([measure(row, lab, SHAPE, 4)]) == lines


def test_a_row_that_ours_lacks_is_shown_and_not_counted(lab):
    def seconds_of(case):
        if case.side == OURS:
            raise Lacking
        return 1

    found = measure(costing(seconds_of, Cost.TURN), lab, SHAPE, 1)

    assert "lacks it" in report.row_line(found)
    assert report.summary([found]) == ["Growth above 12: none."]


def test_the_summary_takes_the_fastest_peer_and_keeps_starts_apart():
    results = [
        result("client-get", ours=(1, 10), aetcd=(4, 80), etcd3=(8, 40)),
        result("grpc-range", ours=(2, 40), peer=(1, 5)),
        result("start-member", ours=(9, 9), peer=(1, 1)),
        result("dashboard-key", ours=(1, 13)),
    ]

    assert report.summary(results) == [
        "Geometric mean of 2 rows, without starts: 1.00. Behind: 1.",
        "Worst: grpc-range 2.00 / 8.00; client-get 0.25 / 0.25.",
        "Starts: start-member 9.00 / 9.00.",
        "Growth above 12: grpc-range 20.0; dashboard-key 13.0.",
    ]


def test_a_whole_sweep_writes_its_pages(tmp_path):
    for folder in ("benchmarks", "docs/start"):
        (tmp_path / folder).mkdir(parents=True)
    page = Path(shutil.copy(REPOSITORY / "docs/start/benchmarks.md", tmp_path / "docs/start"))
    results = [
        result(name, ours=(3, 30) if name == "v2-get" else (1, 10), **dict.fromkeys(row.peers, (2, 20)))
        for name, row in ROWS.items()
    ]

    manual.publish(results, ["machine: one"], tmp_path)

    assert "| health and metrics | 4 | 0.50 |" in page.read_text()
    assert "Behind: 1." in (tmp_path / "benchmarks/SWEEP.md").read_text()
    assert (tmp_path / "benchmarks/SWEEP.md").read_text().count("\n| ") == len(ROWS) + 2


def test_rows_without_a_peer_come_last_and_take_a_turn_less(monkeypatch):
    turns = []

    def note(case):
        turns.append((case.row_name, case.side, case.is_large))
        return 1

    compared = replace(costing(note, Cost.START), name="compared")
    monkeypatch.setattr(sweep, "TABLES", [[replace(compared, name="alone", peers=NO_PEER)], [compared]])
    monkeypatch.setattr(sweep.signal, "signal", lambda *arguments: None)

    assert main([]) == 0
    # Each has a warm-up, too.
    assert [name for name, side, is_large in turns if side == OURS and is_large] == ["compared"] * 4 + ["alone"] * 3


def test_a_failed_row_costs_no_other_result(monkeypatch, capsys):
    @contextmanager
    def start_server():
        yield (server := Clock())
        if server.seconds < 0:
            raise BenchError("the server ended with 1")

    def work(server, case):
        def action():
            assert server.seconds >= 0
            server.seconds += 1

        return action

    def crash(server, case):
        server.seconds = -1
        raise TypeError("a mistake")

    def row(name, prepare):
        return Row(name, 1, "", lambda case: case.lab.share("server", start_server), prepare, Cost.START)

    published = []
    monkeypatch.setattr(sweep, "TABLES", [[row("before", work), row("failing", crash), row("after", work)]])
    monkeypatch.setattr(sweep.signal, "signal", lambda *arguments: None)
    monkeypatch.setattr(manual, "publish", lambda results, *rest: published.extend(results))

    assert main(["--write"]) == 1
    assert [one.failure for one in published] == ["", "TypeError('a mistake')", ""]
    assert "Starts: before 1.00 / 1.00; after 1.00 / 1.00." in capsys.readouterr().out


@pytest.mark.parametrize("arguments", [["--only=nothing"], ["--only=("], ["--write", "--only=v2"]])
def test_wrong_options_are_refused(arguments):
    with pytest.raises(SystemExit, match="2"):
        main(arguments)


def test_a_peer_that_cannot_be_installed_stops_the_sweep_before_its_first_row(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(environments, "FOLDER", tmp_path)
    monkeypatch.setattr(environments, "OLDER_PYTHONS", dict.fromkeys(environments.CLIENT_REQUIREMENTS, "python0.0"))

    with pytest.raises(FileNotFoundError, match=r"python0\.0"):
        main(["--quick", "--only=^grpc-status$|^client-get$"])

    assert capsys.readouterr().out == ""


@pytest.mark.slow(order=4)
def test_a_row_passes_on_a_real_member_and_fails_once_a_key_is_lost(lab):
    def lose_a_key(server, case):
        server.grpc(case).call("KV/DeleteRange", rpc_pb2.DeleteRangeRequest(key=case.stored[0][0]))
        return reads.whole(server, case)

    right, wrong = (
        measure(Row("list", 10, "keys", filled, prepare, peers=NO_PEER), lab, SHAPE, 1)
        for prepare in (reads.whole, lose_a_key)
    )

    assert not right.failure and min(right.seconds[OURS]) > 0
    assert wrong.failure.startswith("wrong keys") and not wrong.seconds
