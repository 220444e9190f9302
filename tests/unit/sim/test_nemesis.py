"""The nemesis brings each kind of trouble, and ends all of it."""

import random
from dataclasses import replace

import pytest

from sim.faults.nemesis import Nemesis
from sim.settings import TROUBLES
from tests.unit.sim.worlds import CALM, make_cluster, wait_for_leader

SIGNS = {
    "crash": "crash",
    "torn write": "tear",
    "partition": "cut",
    "pause": "pause",
    "slow disk": "slow",
    "hanging disk": "hang",
    "stop": "stop",
    "transfer": "transfer",
    "members": "propose",
    "storm": "storm",
    "campaign": "campaign",
    "stalled link": "stall",
    "slow link": "lag",
    "slow apply": "hold",
    "lull": "lull",
}


@pytest.mark.slow
@pytest.mark.parametrize("trouble", TROUBLES)
def test_each_trouble_comes_and_goes(trouble: str) -> None:
    cluster = make_cluster(replace(CALM, troubles=(trouble,), trouble_seconds=0.5))
    nemesis = Nemesis(cluster, random.Random(3))
    wait_for_leader(cluster)
    nemesis.start()
    cluster.schedule.run_until(cluster.schedule.now + 15.0)
    nemesis.stop()

    assert cluster.trace.counts[SIGNS[trouble]]
    cluster.schedule.run_until(cluster.schedule.now + 2.0)
    wait_for_leader(cluster)
    assert len(list(cluster.running())) == len(set(cluster.disks) - cluster.removed)
    assert not cluster.network.cut and cluster.network.loss == 0.0


def test_a_leader_that_is_cut_off_may_be_replaced_at_once() -> None:
    settings = replace(CALM, troubles=("partition",), trouble_seconds=0.5, has_quick_elections=True)
    cluster = make_cluster(settings)
    wait_for_leader(cluster)
    Nemesis(cluster, random.Random(3)).start()
    cluster.schedule.run_until(cluster.schedule.now + 10.0)
    assert cluster.trace.counts["campaign"]
