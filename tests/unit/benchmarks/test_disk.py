"""The counters of a loop device, and the rows that rest on them."""

import os

import pytest

from benchmarks import __main__ as command
from benchmarks import catalogue, disk, paired, volumes
from benchmarks.member import Contender
from benchmarks.runner import run_all
from benchmarks.scenario import Workbench
from tests.support.machine import go_etcd

pytestmark = pytest.mark.slow(order=5)


@pytest.fixture
def bench(tmp_path):
    bench = Workbench(tmp_path, quick=True)
    if obstacle := disk.find_obstacle(bench):
        pytest.skip(obstacle)
    return bench


def test_a_volume_counts_only_its_own_writes(bench):
    with volumes.counted_volume(bench.folder / "volume") as volume:
        before = volumes.read_written(volume)
        for folder in (volume, bench.folder):
            with (folder / "file").open("wb", buffering=0) as file:
                file.write(b"x" * 2_000_000)
                os.fsync(file.fileno())
        after = volumes.read_written(volume)

    assert 2000 <= after.kilobytes - before.kilobytes < 2200
    assert after.writes - before.writes > after.flushes - before.flushes > 0
    assert not volume.exists()


@pytest.mark.full
def test_one_aged_store_serves_all_rounds_and_is_compacted_even_when_idle(bench, capsys):
    go_etcd("3.7.5")
    run = run_all(bench, catalogue.select(["disk-aged"]), 2, Contender.OURS)

    assert [len(result.samples[Contender.OURS]) for result in run.results] == [2] * 9
    assert all(result.median(Contender.OURS) > 0 for result in run.results)
    assert capsys.readouterr().out.count("an aged store has") == 1


def test_a_compaction_is_spread_over_five_minutes():
    assert disk.add_compaction(volumes.Written(10, 5, 1), volumes.Written(3000, 600, 0)) == (20, 7, 1)


def test_without_a_volume_the_rows_fail_or_are_left_out_with_the_reason(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(volumes, "MOUNT_SCRIPT", "false")
    monkeypatch.setattr(command, "can_build_go_clients", lambda: True)

    assert command.leave_out_impossible(Workbench(tmp_path), [catalogue.TXN, *catalogue.DISK]) == [catalogue.TXN]
    assert "left out: counting disk writes needs root" in capsys.readouterr().err
    assert "needs root" in run_all(Workbench(tmp_path), list(catalogue.DISK), 1).results[0].failure


def test_builds_that_write_nothing_have_no_ratio(tmp_path, monkeypatch, capsys):
    small = catalogue.DISK[0]
    sides = [{row.name: [rate * cost] * 2 for rate in disk.RATES for row in small.rows_at(rate)} for cost in (1, 2)]
    monkeypatch.setattr(disk.DiskWrites, "measure_rounds", lambda *_: sides)

    paired.compare_in_turns(Workbench(tmp_path), small, [Contender.OURS] * 2, 2)

    printed = capsys.readouterr().out
    assert (printed.count("no ratio"), printed.count("0.500 (")) == (6, 6)
