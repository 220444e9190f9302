"""Entries are applied as a member would apply them."""

from contextlib import closing

import pytest

from etcdkit.pb import rpc_pb2
from etcdkit.pb.raft_values import Entry, Snapshot
from etcdkit.server.repair.log_replay import OfflineApplier, changes_database, replay_v2
from etcdkit.state.apply.past_learners import find_past_learners
from etcdkit.state.members.roster import Roster
from etcdkit.storage.backend.backend import Backend
from tests.support.server.short_log import entry
from tests.support.storage.store_on_disk import index_of
from tests.unit.server.repair.log_entries import add_member, v2

ENTRIES = [
    add_member(1, 0x1F),
    v2(2, "PUT", "/0/members/1f/attributes", "{}"),
    v2(3, "PUT", "/0/version", "3.9.0"),
    entry(4, put=rpc_pb2.PutRequest(key=b"a", value=b"1")),
    v2(5, "POST", "/1/queue", "job"),
    Entry(1, 6, data=b"\xff"),
    entry(7, put=rpc_pb2.PutRequest(key=b"b", value=b"2", lease=9)),
    v2(8, "PUT", "/1/late", "v"),
]


def test_changes_of_members_count_in_the_v2_index(tmp_path):
    state = replay_v2(Snapshot(), ENTRIES[:5], tmp_path)
    assert state.store.list_children("/1/queue") == [f"/1/queue/{4:020}"]
    assert (state.index, state.voter_ids) == (5, {0x1F})


@pytest.mark.parametrize("entries", [ENTRIES, ENTRIES[:5] + ENTRIES[6:]], ids=["unreadable", "lost"])
@pytest.mark.parametrize(("past_gaps", "late"), [(False, None), (True, "v")])
def test_the_v2_store_is_exact_up_to_the_first_gap(entries, past_gaps, late, tmp_path):
    state = replay_v2(Snapshot(), entries, tmp_path, past_gaps=past_gaps)
    assert (state.index, state.store.find_value("/1/late")) == (5, late)


@pytest.mark.parametrize(("member_ids", "index"), [({1, 2}, 3), ({1, 2, 3}, 4)])
def test_a_second_learner_counts_if_the_member_allowed_it(member_ids, index, tmp_path):
    learners = [add_member(number, number, is_learner=True) for number in (2, 3)]
    entries = [add_member(1, 1), *learners, v2(4, "POST", "/1/queue")]
    past_learners = find_past_learners(learners, Roster(ids=frozenset(member_ids)))
    state = replay_v2(Snapshot(), entries, tmp_path, past_learners=past_learners)
    assert state.store.list_children("/1/queue") == [f"/1/queue/{index:020}"]


def test_a_put_without_its_lease_is_refused(tmp_path):
    assert [each.index for each in ENTRIES if changes_database(each)] == [4, 6, 7]
    with closing(Backend.open(tmp_path)) as backend:
        replay = OfflineApplier(backend)
        for each in ENTRIES[:5] + ENTRIES[6:]:
            replay.apply_v3(each)
        assert index_of(replay.store).get(b"a") and not index_of(replay.store).get(b"b")
        assert backend.consistent_index == 8


def test_after_a_gap_a_put_whose_lease_is_lost_is_kept(tmp_path):
    with closing(Backend.open(tmp_path)) as backend:
        replay = OfflineApplier(backend)
        assert sum(map(replay.apply_after_gap, ENTRIES)) == 1
        assert index_of(replay.store).get(b"b")
