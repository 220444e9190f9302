"""What a start and an export conclude from a log whose last hard state is lost."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.open_server import open_files
from etcdkit.embed.settings.config import Config
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Entry, HardState
from etcdkit.server.bootstrap.hard_state import complete_hard_state
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import plan_start
from etcdkit.server.repair.export_data_dir import export_data_dir
from etcdkit.state.members import Member
from etcdkit.state.members.change import add_change
from etcdkit.storage.wal import WalSnapshot, read_contents
from tests.support.server.member_on_disk import IDENTITY

VOTED = HardState(2, 7, 1)


def start(folder, entries=(), hard_state=None):
    """Open the files as a member does, and write to its log. Return the hard state with which raft would start."""
    config = Config(data_dir=str(folder))
    _, recovered, backend = open_files(config, silent_logger(), plan_start(DataDir(folder)), IDENTITY, lambda: None)
    recovered.wal.persist(recovered.wal.encode(list(entries), hard_state))
    recovered.wal.close()
    backend.close()
    return recovered.hard_state


def tear(folder, terms):
    """Leave a log that ends with one change for each term and an empty entry, without a hard state after them."""
    start(folder, hard_state=VOTED)
    entries = []
    for index, term in enumerate(terms, 2):
        change = add_change(Member(id=index, peer_urls=(f"http://m{index}:2380",)))
        entries.append(Entry(term, index, ENTRY_CONF_CHANGE, change.SerializeToString()))
    start(folder, [*entries, Entry(terms[-1], len(entries) + 2)])


def read_hard_state(folder):
    return read_contents(str(DataDir(folder).wal), WalSnapshot()).hard_state


CASES = [
    ([2], VOTED),
    ([3], HardState(3, 0, 1)),
    ([2, 2], HardState(2, 7, 2)),
    ([2, 2, 2], HardState(2, 7, 3)),
    ([2, 4], HardState(4, 0, 2)),
    ([3, 4], HardState(4, 0, 2)),
]


@pytest.mark.parametrize(("terms", "expected"), CASES)
def test_a_start_takes_the_last_term_and_commits_all_changes_but_the_last(tmp_path, terms, expected):
    tear(tmp_path, terms)

    assert start(tmp_path) == expected
    assert read_hard_state(tmp_path) == expected


@pytest.mark.parametrize(("terms", "expected"), CASES)
def test_an_export_does_so_for_upstream(tmp_path, terms, expected):
    tear(tmp_path / "data", terms)

    export_data_dir(DataDir(tmp_path / "data"), tmp_path / "export")

    assert read_hard_state(tmp_path / "export") == expected
    assert read_hard_state(tmp_path / "data") == VOTED


def complete(terms, commit):
    """Return the commit index of a start whose log has one change for each term."""
    entries = [Entry(term, index, ENTRY_CONF_CHANGE) for index, term in enumerate(terms, 1)]
    log = SimpleNamespace(last_id=lambda: entries[-1], conf_changes=lambda: entries)
    return complete_hard_state(Mock(), HardState(0, 0, commit), log, 0).commit


@pytest.mark.parametrize(
    ("terms", "stored", "expected"),
    [
        ([1, 1], 0, 0),  # more founding entries may follow
        ([1, 1, 1], 0, 0),
        ([1, 1, 1], 1, 3),  # the store has applied the first, and the log's commit index was not synced
        ([1, 1, 1, 2], 0, 3),
        ([1, 1, 1, 2], 1, 3),
    ],
)
def test_the_founding_entries_are_committed_only_together(terms, stored, expected):
    assert complete(terms, stored) == expected


def test_a_commit_index_never_falls(tmp_path):
    tear(tmp_path, [2, 2])
    start(tmp_path, hard_state=HardState(2, 7, 4))

    assert start(tmp_path) == HardState(2, 7, 4)
