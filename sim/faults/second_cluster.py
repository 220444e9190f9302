"""The last part of some runs with --auto-join: after the verdict, a second cluster appears on the same network.

    founded again   All machines lose power. The listed ones boot without their volumes, and found a cluster. The list
                    may be outdated: then it has only the first machine. Later the others boot, and some volumes return.
    neighbour       Three new machines want a cluster of their own, but one URL in their list leads into the first one.
                    Later the list is corrected.

The usual faults go on, but there are no clients: the model knows only one cluster. Each cluster id has its own shared
history (agreement.py), so two members with one cluster id must never differ at a committed index.
"""

import random
from dataclasses import replace
from typing import Final

from etcdkit.base.invariant import InvariantError
from sim.faults.nemesis import Nemesis
from sim.world.auto_join import TOKEN, TWIN, AutoJoinCluster
from sim.world.host import list_members, peer_url

NEIGHBOURS: Final = (51, 52, 53)
# Enough for a founding and an election, or for a join, unless faults delay them.
PHASE_SECONDS: Final = 7.0
PEACE_SECONDS_MAX: Final = 60.0


def found_again(site: AutoJoinCluster, rng: random.Random) -> None:
    """Raise InvariantError if both clusters keep a majority."""
    schedule, nemesis = site.schedule, Nemesis(site, rng)
    machines = [machine for machine in site.machines.values() if machine.number != TWIN]
    listed = machines[: rng.choice((1, site.settings.members))]
    site.switch_off()
    for machine in listed:
        site.detach(machine)
        machine.config = replace(machine.config, initial_cluster=list_members(each.number for each in listed))
        schedule.call_later(rng.random(), site.switch_on, machine)
    nemesis.start()
    schedule.run_until(schedule.now + PHASE_SECONDS * (0.5 + rng.random()))
    for machine in rng.sample(machines, len(machines)):
        if machine.absent is not None and not machine.absent.is_given_up and rng.random() < 0.4:
            site.attach(machine)
        site.switch_on(machine)
        schedule.run_until(schedule.now + rng.random())
    nemesis.stop()
    schedule.run_until(schedule.now + PHASE_SECONDS / 2)
    if not schedule.run_until(schedule.now + PEACE_SECONDS_MAX, lambda: _count_majorities(site) < 2):
        raise InvariantError("two clusters of the same machines have a majority")


def _count_majorities(site: AutoJoinCluster) -> int:
    """Return the number of clusters in which most voters run."""
    found = set()
    for process in site.processes.values():
        cluster_id, voters = process.server.cluster_id, process.server.raft.conf_state.voters
        if 2 * sum(voter in site.processes and site.cluster_of(voter) == cluster_id for voter in voters) > len(voters):
            found.add(cluster_id)
    return len(found)


def add_neighbour(site: AutoJoinCluster, rng: random.Random) -> None:
    """Raise InvariantError if a new machine joins the first cluster, or if they do not found their own in the end."""
    schedule, nemesis = site.schedule, Nemesis(site, rng)
    site.switch_off()
    # The name shows the mistake, or the token, or both.
    name, token = rng.choice((("m53", TOKEN), ("m1", "neighbour"), ("m53", "neighbour")))
    wrong = f"{list_members(NEIGHBOURS[:2])},{name}={peer_url(1)}"
    machines = [site.add_machine(number, number, NEIGHBOURS, token) for number in NEIGHBOURS]
    configs = [machine.config for machine in machines]
    for machine in machines:
        machine.is_neighbour = True
    for machine in machines[:2]:
        machine.config = replace(machine.config, initial_cluster=wrong)
    for machine in site.machines.values():
        site.switch_on(machine)
    nemesis.start()
    schedule.run_until(schedule.now + PHASE_SECONDS)
    for machine, config in zip(machines, configs, strict=True):
        site.crash(machine.address, power=False)
        machine.config = config
        site.boot(machine)
    schedule.run_until(schedule.now + PHASE_SECONDS / 2)
    nemesis.stop()
    if not schedule.run_until(schedule.now + PEACE_SECONDS_MAX, lambda: _count_majorities(site) == 2):
        raise InvariantError("the neighbours do not get a cluster of their own")
