"""Random writes and power cuts on one disk: the next life finds all that was synced, and perhaps a part of the rest."""

import random

import pytest

from etcdkit.pb.raft_values import Entry, HardState, Snapshot
from etcdkit.storage.wal import WalBatch
from sim.faults.planted import NO_FAULTS
from sim.world.disk import Disk, fresh_disk
from sim.world.wal import VirtualWal

pytestmark = pytest.mark.medium

HISTORIES = 200
WRITES = 40
# What a log says: its entries and its commit.
State = tuple[list[Entry], int]


def open_log(disk: Disk) -> tuple[VirtualWal, State]:
    log = disk.open_log(Snapshot())
    disk.sync()
    return VirtualWal(disk, log, Snapshot(), NO_FAULTS), (list(log.contents.entries), log.contents.hard_state.commit)


def encode_some(wal: VirtualWal, rng: random.Random, state: State, term: int) -> tuple[WalBatch, list[State]]:
    """Return a batch of entries, which may replace others, and a hard state; and the log's state after each record."""
    entries, commit = state
    first = rng.choice((len(entries), rng.randint(commit, len(entries)))) + 1
    count = rng.choice((0, 1, 8))
    new = [Entry(term, first + number, 0, rng.randbytes(rng.randrange(1, 900))) for number in range(count)]
    states = [(entries[: first - 1] + new[: number + 1], commit) for number in range(count)]
    entries = states[-1][0] if states else entries
    commit = rng.randint(commit, len(entries))
    return wal.encode(new, HardState(term, 1, commit)), [*states, (entries, commit)]


@pytest.mark.slow
def test_what_was_synced_is_found_after_any_power_cut() -> None:
    for seed in range(HISTORIES):
        rng = random.Random(seed)
        disk = fresh_disk([], HardState())
        wal, state = open_log(disk)
        possible = [state]  # the first is synced
        for number in range(WRITES):
            batch, states = encode_some(wal, rng, possible[-1], term=1 + number // 8)
            wal.write(batch)
            possible += states
            if rng.random() < 0.8:
                wal.sync(batch)
                if batch.must_sync or batch.cut is not None:
                    del possible[:-1]
                continue
            disk.lose_power(rng)
            wal, state = open_log(disk)
            assert state in possible, f"seed {seed}, write {number}"
            possible = [state]
