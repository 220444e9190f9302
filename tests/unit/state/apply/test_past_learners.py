"""Seeded histories of accepted and refused changes with equal IDs: a replay after any step gives the same members."""

import random
from contextlib import closing

import pytest

from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, ConfState, Entry
from etcdkit.server.datadir.record import RepairRecord
from etcdkit.state.apply.membership import apply_change_entry
from etcdkit.state.apply.past_learners import find_past_learners
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.state.members.change import add_change, promote_change, remove_change
from etcdkit.state.members.roster import Roster, make_roster
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend.backend import Backend

LIMITS = (1, 2, 3)


@pytest.fixture
def backend(tmp_path):
    with closing(Backend.open(tmp_path)) as opened:
        yield opened


def add(member_id, *, is_learner):
    return add_change(Member(id=member_id, peer_urls=(f"http://m{member_id}:2380",), is_learner=is_learner))


def log_of(changes, term=1):
    return [Entry(term, index, ENTRY_CONF_CHANGE, each.SerializeToString()) for index, each in enumerate(changes, 1)]


def replay(backend, log, limit, verdicts=None):
    """Return the roster after each entry."""
    membership = ClusterMembership(V2Store(), backend, learners_max=limit)
    membership.past_learners = verdicts or {}
    rosters = []
    for entry in log:
        result = apply_change_entry(membership, entry, lambda change: ConfState(), mirror=False)
        rosters.append(make_roster(entry.index, result.members, membership.get_removed_ids()))
    return rosters


def restart(backend, log, limit, roster):
    return replay(backend, log, limit, find_past_learners(log, roster, lambda index: log[index:]))


def draw_change(rng, roster):
    member_id = rng.randrange(2, 7)
    choices = [*[add(member_id, is_learner=True)] * 4, add(member_id, is_learner=False), remove_change(member_id)]
    if member_id in roster.ids:  # a leader proposes no promotion of a stranger
        choices.append(promote_change(member_id))
    return rng.choice(choices)


@pytest.mark.slow
def test_a_replay_after_any_step_keeps_all_members_and_roles(backend):
    for seed in range(80):
        rng = random.Random(seed)
        limit, changes = rng.choice(LIMITS), [add(1, is_learner=False)]
        for _ in range(14):
            log = log_of(changes)
            history = replay(backend, log, limit)
            # With the same flag, each entry has its old result, however old the evidence is.
            for roster in (Roster(), rng.choice(history), Roster(index=len(log), ids=history[-1].ids)):
                assert restart(backend, log, limit, roster) == history, seed
            recorded = RepairRecord().with_roster(history[-1]).roster
            for limit_today in LIMITS:
                assert restart(backend, log, limit_today, recorded)[-1] == history[-1], seed
            changes.append(draw_change(rng, history[-1]))


TWO_LEARNERS = [add(1, is_learner=False), add(2, is_learner=True), add(3, is_learner=True)]


def test_a_promotion_proves_a_learner_that_no_file_lists(backend):
    log = log_of([*TWO_LEARNERS, promote_change(3), add(3, is_learner=True)])

    assert restart(backend, log, 1, Roster())[-1].voter_ids == {1, 3}


def test_a_verdict_is_not_for_the_entry_that_a_new_leader_puts_at_its_index(backend):
    log = log_of([*TWO_LEARNERS, promote_change(3)])
    verdicts = find_past_learners(log, Roster(), lambda index: log[index:])

    assert replay(backend, log_of(TWO_LEARNERS, term=2), 1, verdicts)[-1].learner_ids == {2}


@pytest.mark.parametrize("listed", [frozenset(), frozenset({2})], ids=["missing", "still a learner"])
def test_the_outdated_store_of_an_old_etcd_drops_no_member(backend, listed):
    log = log_of([*TWO_LEARNERS[:2], promote_change(2)])
    roster = Roster(index=3, ids=listed | {1}, voter_ids=frozenset({1}), learner_ids=listed)

    assert restart(backend, log, 1, roster)[-1].voter_ids == {1, 2}
