"""Faults that wait for a cue, and partitions that wait for both sides."""

import random
from dataclasses import replace

from sim.faults.ambushes import Ambushes
from sim.faults.cues import MemberAction, Rare
from sim.faults.partitions import Partitions
from sim.settings import TORN_WRITE, Ambush, choose_settings
from sim.swarm import vary
from tests.unit.sim.worlds import CALM, make_cluster, wait_for_leader


def test_an_ambush_strikes_the_member_that_gave_its_cue_and_then_rests():
    cluster = make_cluster(replace(CALM, ambushes=(Ambush(Rare.LATE_VOTE, (TORN_WRITE,), 0.001),)))
    struck = []
    Ambushes(cluster, random.Random(1), lambda trouble, victim: struck.append((trouble, victim.member_id))).start()
    for member in (2, 3):
        cluster.schedule.run_until(cluster.schedule.now + 0.1)
        for cue in (MemberAction.VOTE, Rare.LATE_VOTE, Rare.LATE_VOTE):
            cluster.cues.give(member, cue)

    assert struck == [(TORN_WRITE, 2), (TORN_WRITE, 3)] and cluster.cues.rare_counts[Rare.LATE_VOTE] == 4


def test_a_held_partition_lasts_until_the_other_side_has_committed(monkeypatch):
    cluster = make_cluster(replace(CALM, held_partition_share=1.0, has_quick_elections=True, read_share=0.0))
    old = cluster.processes[wait_for_leader(cluster)]
    partitions, term = Partitions(cluster, random.Random(1)), old.server.raft.term
    others = set(cluster.processes) - {old.member_id}
    pairs = sorted(pair for other in others for pair in ((old.member_id, other), (other, old.member_id)))
    monkeypatch.setattr(partitions, "_choose_pairs", lambda side: pairs)

    partitions.isolate(old)
    cluster.schedule.run_until(cluster.schedule.now + 0.05)
    assert old.server.raft.appended_index > old.server.raft.committed_index
    assert cluster.schedule.run_until(cluster.schedule.now + 10, lambda: not cluster.network.cut)
    assert cluster.history.committed_term > term


def test_seeds_differ_in_their_ambushes_and_members_in_their_flags():
    runs = [vary(choose_settings(random.Random(seed)), random.Random(seed)) for seed in range(200)]

    assert {ambush.cue for run in runs for ambush in run.ambushes} >= set(MemberAction)
    assert {len(set(run.election_seconds)) for run in runs} >= {1, 2, 3}
