"""What is left of a real WAL after a peer's snapshot is put under it."""

from contextlib import closing
from functools import partial

import pytest

from etcdkit.embed.self_repair.rules import Unusable, check_fits, check_listed, record_snapshot
from etcdkit.pb.raft_values import ConfState, Entry, HardState, Snapshot
from etcdkit.storage.wal import Wal, WalSnapshot, valid_snapshot_entries
from etcdkit.storage.wal.reader import read_contents

MEMBERS = ConfState(voters=[1, 2], learners=[3])
TERMS = [1, 2, 2, 2, 3, 3, 3]
OWN = HardState(3, 2, 4)


@pytest.fixture
def wal(tmp_path):
    """Entries 1 to 7, committed up to 4, and an own snapshot at 3."""
    with closing(Wal.create(str(tmp_path / "wal"), b"metadata")) as wal:
        wal.persist(wal.encode([Entry(term, index) for index, term in enumerate(TERMS, 1)], OWN))
        wal.persist(wal.encode_snapshot(WalSnapshot(3, 2, MEMBERS)))
        yield wal


def repair(wal, index, term, donor_term):
    read = partial(read_contents, wal.directory)
    check_fits(index=index, term=term, recorded=valid_snapshot_entries(wal.directory), read=read)
    record_snapshot(wal, OWN, Snapshot(b"", index, term, MEMBERS), donor_term)
    log = read(WalSnapshot(index, term))
    return [entry.index for entry in log.entries], log.hard_state


@pytest.mark.slow(order=5)
@pytest.mark.parametrize(
    ("snapshot", "kept", "state"),
    [
        pytest.param((5, 3, 3), [6, 7], (3, 2, 5), id="uncommitted entries and the vote stay"),
        pytest.param((2, 2, 2), [3, 4, 5, 6, 7], (3, 2, 4), id="the donor is behind our snapshot"),
        pytest.param((3, 2, 3), [4, 5, 6, 7], (3, 2, 4), id="the donor is at our snapshot"),
        pytest.param((9, 3, 3), [], (3, 2, 9), id="the log ends earlier"),
        pytest.param((6, 4, 4), [], (4, 0, 6), id="uncommitted entries conflict"),
        pytest.param((5, 2, 7), [], (7, 0, 5), id="a later leader has committed an old entry"),
    ],
)
def test_the_log_after_a_repair(wal, snapshot, kept, state):
    assert repair(wal, *snapshot) == (kept, HardState(*state))


@pytest.mark.slow(order=5)
@pytest.mark.parametrize(("index", "term"), [(4, 3), (3, 1), (2, 5), (9, 1)])
def test_another_history_is_refused(wal, index, term):
    with pytest.raises(Unusable, match="another history"):
        repair(wal, index, term, 5)


def test_a_snapshot_before_a_gap_is_refused(wal):
    repair(wal, 20, 3, 3)

    with pytest.raises(Unusable, match="begins later"):
        repair(wal, 5, 3, 3)


def test_the_snapshot_must_list_the_member():
    check_listed(Snapshot(b"", 1, 1, MEMBERS), 3)

    with pytest.raises(Unusable):
        check_listed(Snapshot(b"", 1, 1, MEMBERS), 4)
