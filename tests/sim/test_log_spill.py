"""Seeds in which a leader keeps so few bytes in memory that followers get their entries from its temporary files."""

from dataclasses import replace

import pytest

from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.server.snapshot import log_compaction, log_spill
from etcdkit.storage.spill_file import SpillFile
from sim.__main__ import describe_failure
from sim.runs.cluster import Run, run_seed
from sim.world.wal import VirtualSnapshotter

pytestmark = pytest.mark.slow(order=5)

SEEDS_MIN = 4
SEEDS_MAX = 100


def test_no_seed_finds_a_fault(tmp_path, monkeypatch):
    files, reads = [], []

    class CountedFile(SpillFile):
        def __init__(self, folder):
            super().__init__(folder)
            files.append(self)

        def read(self, extent):
            reads.append(extent)
            return super().read(extent)

    monkeypatch.setattr(MemoryPlan, "catchup_log_bytes", 300)
    monkeypatch.setattr(log_compaction, "STEP_BYTES", 300)
    monkeypatch.setattr(log_spill, "FILE_BYTES_MIN", 1000)
    monkeypatch.setattr(log_spill, "SpillFile", CountedFile)
    monkeypatch.setattr(VirtualSnapshotter, "directory", tmp_path, raising=False)

    for seed in range(SEEDS_MAX):
        outcome = run_seed(seed, settings=replace(Run(seed).settings, spilled_after_entries=0))  # only to files
        while files:  # a simulated crash closes nothing
            files.pop().close()

        assert not outcome.fault, describe_failure(outcome)
        if seed + 1 >= SEEDS_MIN and len(reads) > SEEDS_MIN:
            break

    assert len(reads) > SEEDS_MIN
