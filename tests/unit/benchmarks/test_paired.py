"""The paired measurement: which side is the numerator, and where its processes run."""

import os
import shutil
import subprocess
import sys
import threading
from contextlib import contextmanager
from dataclasses import dataclass

import pytest

from benchmarks import catalogue, paired
from benchmarks.member import OUR_FLAGS_VARIABLE, REPOSITORY, Contender
from benchmarks.requests import H2loadWrites
from benchmarks.scenario import Sample, Workbench
from benchmarks.starts import Starts
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow


@dataclass(frozen=True, kw_only=True)
class KnownCosts(H2loadWrites):
    """Runs the real load, and then reports 30 us for the member with the extra flag, and 20 us for the other."""

    def measure_on(self, bench, server):
        assert super().measure_on(bench, server)[self.row.name].server_cpu_us > 0
        assert len(os.sched_getaffinity(server.pid)) == 1
        return {self.row.name: Sample(value=1, server_cpu_us=30 if "--max-wals=7" in server.process.args else 20)}


@pytest.mark.needs("h2load")
def test_a_side_that_needs_more_cpu_has_a_ratio_below_one_in_both_orders(tmp_path, monkeypatch):
    monkeypatch.setenv("ETCDKIT_REFERENCE_BIN", str(Contender.OURS.executable.parent))
    monkeypatch.setenv(OUR_FLAGS_VARIABLE, "--max-wals=7")
    puts, cores = catalogue.PUTS[0], os.sched_getaffinity(0)
    scenario = KnownCosts(row=puts.row, shape=puts.shape, path=puts.path, message=puts.message)

    ratios = [paired.measure_round(Workbench(tmp_path, quick=True), scenario, order) for order in paired.ORDERS]

    assert ratios == [20 / 30, 20 / 30]
    assert os.sched_getaffinity(0) == cores
    assert list(tmp_path.iterdir()) == []


def test_a_gain_and_an_equal_loss_cancel_out():
    assert paired.summarize([2, 0.5]) == "1.000 (0.250 to 4.000)"
    assert paired.summarize([0.97, 0.97, 0.97]) == "0.970 (0.970 to 0.970)"


def test_one_round_is_refused(capsys):
    with pytest.raises(SystemExit):
        paired.parse(["txn", "--rounds=1"])

    assert "one round has no spread" in capsys.readouterr().err


def test_builds_take_turns_and_are_divided_by_the_last(tmp_path, capsys):
    order = []

    class KnownStarts(Starts):
        rows = Starts.rows[:1]

        def measure(self, bench, contender):
            order.append(int(contender.flags[0]))
            return {"real-start": Sample(value=order[-1])}

    builds = paired.parse(["real-start", "--builds", *(f"{sys.executable} {cost}" for cost in (6, 2, 4))]).builds
    paired.compare_in_turns(Workbench(tmp_path), KnownStarts(), builds, 2)

    assert order == [6, 2, 4, 6, 2, 4]
    assert [line.split()[2] for line in capsys.readouterr().out.splitlines()[1:]] == ["1.500", "0.500", "1.000"]


def test_builds_are_refused_for_a_row_that_would_ignore_them(capsys):
    with pytest.raises(SystemExit):
        paired.parse(["everyday", "txn", "--builds", "etcd"])

    assert "--builds is only for everyday" in capsys.readouterr().err


def run(tmp_path, *arguments):
    command = [sys.executable, "-m", *arguments]
    environment = {**os.environ, "TMPDIR": str(tmp_path)}
    return subprocess.run(
        command, cwd=REPOSITORY, env=environment, capture_output=True, text=True, timeout=PATIENCE_SECONDS
    )


@pytest.mark.parametrize("name, problem", [("etcd-old", "is missing"), ("bin", "is a directory")])
def test_another_etcd_beside_the_named_reference_is_not_measured_instead(tmp_path, name, problem):
    (tmp_path / "bin").mkdir()
    (tmp_path / "etcd").symlink_to(shutil.which("false"))

    done = run(tmp_path, "benchmarks", "--quick", "--only=txn", f"--reference={tmp_path / name}")

    assert done.returncode == 2
    assert f"{name} {problem}" in done.stderr


def test_a_refused_flag_is_named_and_not_the_end_of_the_help(tmp_path):
    done = run(tmp_path, "benchmarks.paired", "txn", "--our-flags=--nonsense")

    assert done.returncode == 1
    assert done.stderr == "the server ended with 2 while starting:\nflag provided but not defined: -nonsense\n"


def test_an_interrupt_does_not_wait_for_the_end_of_the_loads(tmp_path, monkeypatch):
    began, stopped, was_stopped = threading.Event(), threading.Event(), []

    @contextmanager
    def fresh_member(self, contender):
        try:
            yield contender
        finally:
            stopped.set()

    class Interrupted(H2loadWrites):
        def measure_on(self, bench, server):
            if server is Contender.OURS:
                began.wait(PATIENCE_SECONDS)
                raise KeyboardInterrupt  # it reaches the thread that waits for the results
            began.set()
            was_stopped.append(stopped.wait(PATIENCE_SECONDS))

    monkeypatch.setattr(Workbench, "fresh_member", fresh_member)
    monkeypatch.setattr(os, "sync", lambda: None)
    puts = catalogue.PUTS[0]
    scenario = Interrupted(row=puts.row, shape=puts.shape, path=puts.path, message=puts.message)

    with pytest.raises(KeyboardInterrupt):
        paired.measure_round(Workbench(tmp_path), scenario, paired.ORDERS[0])

    assert was_stopped == [True]
