"""An operator who changes the members at random, without waiting for the change before."""

import random
from typing import Final

from etcdkit.server.requests.recheck import always_permitted
from sim.world.cluster import SimulatedCluster
from sim.world.process import SimulatedProcess

MEMBERS_MAX: Final = 6
UNKNOWN_ID: Final = 999


def change_members(cluster: SimulatedCluster, rng: random.Random) -> None:
    """Request one change, or two at once."""
    for _ in range(rng.choice((1, 1, 2))):
        if (leader := cluster.leader()) is not None:
            _request_change(cluster, rng, leader, rng.choice([leader, *cluster.running()]))


def _request_change(
    cluster: SimulatedCluster, rng: random.Random, leader: SimulatedProcess, through: SimulatedProcess
) -> None:
    conf_state, settings = leader.server.raft.conf_state, cluster.settings
    voters, learners = sorted(conf_state.voters), sorted(conf_state.learners)
    if rng.random() < 0.06:
        _request_nonsense(cluster, rng, through, rng.choice(voters))
    elif rng.random() < 0.12:
        cluster.move_member(through, rng.choice(cluster.addresses()))
    elif learners and rng.random() < 0.6:
        if rng.random() < 0.8:
            cluster.promote_member(through, learners[0])
        else:
            cluster.remove_member(through, learners[0])
    elif len(voters) + len(learners) < MEMBERS_MAX and (len(voters) <= settings.voters_min or rng.random() < 0.35):
        if len(voters) > 1 and settings.strict_reconfig_check and settings.has_absent_members and rng.random() < 0.6:
            # The quorum checks allow as many of these as the others can bear. Only the leader is asked, because
            # another member may not know the newest members. A second member is always allowed, so it must start.
            cluster.add_member(leader, is_learner=False, is_absent=True)
        else:
            cluster.add_member(through, is_learner=rng.random() < 0.6)
    elif len(voters) > settings.voters_min:
        cluster.remove_member(through, rng.choice((leader.member_id, through.member_id, rng.choice(voters))))


def _request_nonsense(cluster: SimulatedCluster, rng: random.Random, through: SimulatedProcess, voter: int) -> None:
    """Request a change that must be refused, whatever happens meanwhile."""
    changes = through.server.cluster.reconfiguration
    requests = {
        "remove nobody": lambda: changes.remove_member(UNKNOWN_ID, recheck=always_permitted),
        "move nobody": lambda: changes.update_member(UNKNOWN_ID, ("http://nobody:2380",)),
        "promote nobody": lambda: changes.promote_member(UNKNOWN_ID, recheck=always_permitted),
        "promote a voter": lambda: changes.promote_member(voter, recheck=always_permitted),
    }
    what = rng.choice(list(requests))
    cluster.ask_member(through, what, requests[what], lambda members: False)
