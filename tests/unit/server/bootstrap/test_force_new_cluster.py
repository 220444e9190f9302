"""What becomes of a log whose member is to be alone. Against a real one: test_bootstrap_real.py."""

from contextlib import closing

import pytest

from etcdkit.base.invariant import LogRefused
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Entry, HardState, Snapshot
from etcdkit.server.bootstrap.force_new_cluster import PLACEHOLDER_URLS
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.state.members import Member
from etcdkit.state.members.change import add_change, promote_change, remove_change
from etcdkit.state.members.membership import conf_state_of, make_v2store
from etcdkit.state.v2store import V2Store
from etcdkit.storage.wal import Wal, WalSnapshot
from etcdkit.storage.wal.stored_entries import StoredEntries
from tests.support.server.forcing import force_recovered

ME, OTHER, THIRD, LEARNER = 5, 3, 9, 7
PUT = None


def member(member_id, *, is_learner=False):
    return Member(id=member_id, peer_urls=(f"http://m{member_id}:2380",), is_learner=is_learner)


def add(member_id, *, is_learner=False):
    return add_change(member(member_id, is_learner=is_learner))


FOUNDED = [add(OTHER), add(ME), add(THIRD)]
MARKED_REMOVALS = [
    raft_pb2.ConfChange(id=0, type=raft_pb2.ConfChangeRemoveNode, node_id=each, context=b"forced by 5")
    for each in (OTHER, THIRD)
]
ADD_ME = add_change(Member(id=ME, peer_urls=PLACEHOLDER_URLS))


@pytest.fixture
def force(tmp_path):
    """Force a log of term 2. If `members` are given, it follows a snapshot of them at index 10."""

    def run(changes, *, commit=None, members=(), term=2):
        snapshot = Snapshot()
        with closing(Wal.create(str(tmp_path / "wal"), b"ids")) as wal:
            if members:
                snapshot.index, snapshot.term, snapshot.conf_state = 10, 1, conf_state_of(members)
                snapshot.data = make_v2store(members, [], "3.5.0").dump()
                wal.persist(wal.encode_snapshot(WalSnapshot(10, 1, snapshot.conf_state)))
            entries = [
                Entry(2, index, ENTRY_CONF_CHANGE, change.SerializeToString()) if change else Entry(2, index, data=b"x")
                for index, change in enumerate(changes, snapshot.index + 1)
            ]
            hard_state = HardState(term, 1 if term else 0, commit or snapshot.index + len(entries))
            wal.persist(wal.encode(entries, hard_state))
            recovered = Recovered(
                member_id=ME,
                cluster_id=1,
                wal=wal,
                snapshotter=None,
                snapshot=snapshot,
                hard_state=hard_state,
                entries=StoredEntries(entries),
                v2store=V2Store(),
                is_new=False,
            )
            force_recovered(recovered, tmp_path / "store")
        return recovered

    return run


def changes_of(forced):
    return [raft_pb2.ConfChange.FromString(entry.data) if entry.type else PUT for entry in forced.entries]


def test_the_others_are_removed_and_all_is_committed(force):
    forced = force([*FOUNDED, PUT], term=3)

    assert changes_of(forced) == [*FOUNDED, PUT, *MARKED_REMOVALS]
    assert [(entry.term, entry.index) for entry in forced.entries[4:]] == [(3, 5), (3, 6)]
    assert forced.hard_state == HardState(3, 1, 6)


def test_an_entry_that_may_have_been_acknowledged_is_kept(force):
    """The commit index on disk lags behind what clients were told."""
    forced = force([*FOUNDED, PUT], commit=3)

    assert changes_of(forced) == [*FOUNDED, PUT, *MARKED_REMOVALS]
    assert forced.discarded_count == 0


def test_terms_do_not_fall_after_a_torn_write(force):
    forced = force([*FOUNDED, PUT], commit=3, term=1)

    assert forced.hard_state == HardState(2, 0, 6) and forced.entries[-1].term == 2


def test_a_removal_of_this_member_that_may_not_be_is_dropped(force):
    forced = force([*FOUNDED, remove_change(ME), PUT], commit=3)

    assert changes_of(forced) == [*FOUNDED, *MARKED_REMOVALS]
    assert forced.discarded_count == 2 and forced.hard_state.commit == 5


def test_members_of_the_snapshot_and_learners_count_and_the_removed_do_not(force):
    members = [member(OTHER), member(ME), member(LEARNER, is_learner=True)]

    forced = force([add(THIRD), remove_change(OTHER)], members=members)

    assert changes_of(forced)[2:] == [remove_change(LEARNER), remove_change(THIRD)]
    assert list(forced.entries.indexes()) == [11, 12, 13, 14]


def test_a_log_that_ends_with_its_snapshot_goes_on_behind_it(force):
    forced = force([], members=[member(OTHER), member(ME)])

    assert changes_of(forced) == [remove_change(OTHER)] and forced.entries[0].index == 11


def test_who_is_alone_stays_as_it_is(force):
    forced = force([add(ME)])

    assert (changes_of(forced), forced.hard_state) == ([add(ME)], HardState(2, 1, 1))


def test_a_member_that_its_log_does_not_know_is_added(force):
    """It has joined, and was not told anything yet."""
    forced = force([], term=0)

    assert (changes_of(forced), forced.hard_state) == ([ADD_ME], HardState(1, 0, 1))


def test_a_member_that_a_copy_of_the_log_does_not_know_is_added_before_the_others_go(force):
    """`etcdctl backup` gives the copy a new id; without any voter nothing could be committed."""
    assert changes_of(force([], members=[member(OTHER)])) == [ADD_ME, remove_change(OTHER)]


@pytest.mark.parametrize(
    ("changes", "members"),
    [
        ([], [member(OTHER), member(ME, is_learner=True)]),
        ([add(OTHER), add(ME, is_learner=True)], []),
        ([add(OTHER), add(ME, is_learner=True), add(ME)], []),
        ([add(OTHER), add(ME, is_learner=True), add(LEARNER, is_learner=True)], []),
        ([add(THIRD), add(OTHER), add(ME, is_learner=True), remove_change(THIRD), remove_change(OTHER)], []),
    ],
    ids=["in the snapshot", "in the log", "refused as a voter", "a refused second learner", "forced by 1.0.0"],
)
def test_a_learner_is_promoted_before_the_voters_go(force, changes, members):
    assert changes_of(force(changes, members=members)) == [*changes, promote_change(ME), remove_change(OTHER)]


def test_a_promoted_learner_is_not_promoted_again(force):
    changes = [add(OTHER), add(ME, is_learner=True), promote_change(ME)]

    assert changes_of(force(changes, commit=2)) == [*changes, remove_change(OTHER)]


@pytest.mark.parametrize(
    ("changes", "why"),
    [
        ([*FOUNDED, remove_change(ME)], "its cluster has removed it"),
        ([add_change(Member(id=OTHER, peer_urls=PLACEHOLDER_URLS[:1]))], "its log has not added it yet"),
    ],
)
def test_a_member_that_cannot_become_a_voter_keeps_its_log(force, tmp_path, changes, why):
    with pytest.raises(LogRefused, match=why):
        force(changes)

    wal, contents = Wal.open(str(tmp_path / "wal"), WalSnapshot())
    wal.close()
    assert len(contents.entries) == len(changes)
