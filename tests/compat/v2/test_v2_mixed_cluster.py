"""v2 keys in a cluster of two real 3.5.1 and one of ours: whoever leads and whoever is asked, all hold one tree."""

import random
import re
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import pytest

from tests.compat.v2_operations import random_call
from tests.support.compat.mixed import OURS, PAUSE_SECONDS, REAL, move_leader, start_mixed_cluster
from tests.support.compat.v2_http import Call, V2Client
from tests.support.harness_cluster import HarnessMember, RunningCluster
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)

# A restart between the parts begins with a `.snap`.
FLAGS: Final = ("--enable-v2", "--snapshot-count=100")
CALLS_PER_PART: Final = 150
LOOKS: Final = ("?recursive=true&sorted=true", "_d?recursive=true&sorted=true")


def look(member: HarnessMember) -> tuple[str, ...]:
    """Return a member's own tree and its index; seconds that are left pass, and do not count."""
    client = V2Client(member.endpoint)
    try:
        found = [client.begin(Call(method="GET", target=f"/v2/keys/{target}")).read().decode() for target in LOOKS]
        return (*(re.sub(r'"ttl":\d+,?', "", text) for text in found), str(client.index()))
    finally:
        client.close()


def wait_one_tree(members: Sequence[HarnessMember], *, without: str) -> tuple[str, ...]:
    """Wait until all have the same tree, without a key that is to expire; return it."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        trees = [look(member) for member in members]
        if trees.count(trees[0]) == len(trees) and without not in trees[0][0]:
            return trees[0]
        assert time.monotonic() < deadline, "\n".join(map(str, trees))
        time.sleep(PAUSE_SECONDS)


def ask_everybody(cluster: RunningCluster, rng: random.Random) -> None:
    clients = [V2Client(member.endpoint) for member in cluster.members]
    for _ in range(CALLS_PER_PART):
        client = rng.choice(clients)
        client.ask(random_call(rng, client.index(), has_ttl=True))
    rng.choice(clients).ask(Call(method="PUT", target="/v2/keys/brief/a?value=1&ttl=1"))
    for client in clients:
        client.close()


def test_all_members_hold_one_tree(tmp_path: Path) -> None:
    rng = random.Random(1)
    with start_mixed_cluster(tmp_path, (REAL, OURS, REAL), flags=FLAGS) as cluster:
        for leader in cluster.members[:2]:  # a real one, then ours
            move_leader(cluster, leader)
            ask_everybody(cluster, rng)
            before = wait_one_tree(cluster.members, without="/brief/a")
            leader.restart(wait=False)
            cluster.wait_until_healthy()
            after = wait_one_tree(cluster.members, without="/brief/a")
            assert after[:-1] == before[:-1]  # the index counts that the member told its name again
