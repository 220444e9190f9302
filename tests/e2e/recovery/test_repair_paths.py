"""Paths of the repair model on real members: after each start, they settle in a state that the model allows.

A path's number is its seed. `make step ARGS=repair-model` replays more of them.
"""

import json
import os
import random
import shutil

import pytest

from etcdkit.server.datadir.layout import DataDir
from tests.support.faults.repairs import (
    check_same_keys,
    diverge,
    forget_history,
    put_keys,
    read_keys,
    start_cluster,
    store_of,
    truncate_store,
)
from tests.support.harness import read_page
from tests.support.patience import wait_until
from tests.support.server.members import shorten_logs
from tests.support.server.repair_model import CORRUPT, FULL, SHORT, WRONG, Model, first_state, list_clusters

pytestmark = pytest.mark.slow(order=5)

PATHS = int(os.environ.get("ETCDKIT_MODEL_PATHS", "2"))


def save_images(cluster, log):
    for member in cluster.members:
        member.stop()
        shorten_logs(shutil.copytree(member.data_dir, cluster.folder / f"{member.name}-{log}"))


def prepare(cluster, member, member_id, disk):
    shutil.rmtree(member.data_dir, ignore_errors=True)
    if disk.log is None:
        return
    shutil.copytree(cluster.folder / f"{member.name}-{disk.log}", member.data_dir)
    record = DataDir(member.data_dir).record
    if not disk.has_history:
        forget_history(member)
    if disk.store == WRONG:
        diverge(member)
    if disk.store == CORRUPT:
        truncate_store(member)
    if disk.is_suspect:
        record.update(corrupt_mtime_ns=store_of(member).stat().st_mtime_ns)
    if disk.has_lost:
        record.update(lost_id=member_id, lost_index=10**6)


def observe(member):
    """Return whether it runs Raft, and whether its store is unconfirmed. Raise OSError while it starts."""
    is_unconfirmed = DataDir(member.data_dir).record.load().is_unchecked
    if member.running.process.poll() is not None:
        member.restart(wait=False)  # as systemd does
        return False, is_unconfirmed
    code, body = read_page(f"{member.peer_url}/self-repair", timeout=1)
    return code == 200 and json.loads(body)["is_running"], is_unconfirmed


def wait_settled(model, states, running):
    """Return the settled ones among `states` that look like the real members."""
    settled = [state for state in states if model.is_settled(state, running)]

    def find_matches():
        seen = {number: observe(member) for number, member in running.items()}
        return [
            state
            for state in settled
            if seen == {disk.id: (disk.is_open, disk.record.is_unchecked) for disk in state if disk.id in running}
        ]

    def describe():
        return "\n".join(member.running.log_tail() for member in running.values())

    return wait_until(find_matches, describe, ignoring=OSError, pause_seconds=0.3)


def replay(seed, cluster, ids, model):
    rng = random.Random(seed)
    kinds, order = rng.choice(list(list_clusters(3, 2))), rng.sample(model.ids, 3)
    print(f"path {seed}: {kinds}, started as {order}")
    states, running = [first_state(kinds)], {}
    for member, disk in zip(cluster.members, states[0], strict=True):
        prepare(cluster, member, ids[member.name], disk)

    for number in order:
        running[number] = cluster.members[number - 1]
        running[number].start(wait=False)
        states = model.explore(states, running)
        matches = wait_settled(model, states, running)

    serving = [disk.id for disk in matches[0] if disk.is_open]
    for number in serving if len(serving) >= model.quorum else ():
        keys = read_keys(cluster, running[number])
        assert b"last/0" in keys
        assert (b"wrong" in keys[b"key/0"][0]) in {state[number - 1].store == WRONG for state in matches}
    for member in cluster.members:
        member.kill()


@pytest.mark.timeout(max(300, 120 * PATHS))
def test_real_members_follow_the_model(tmp_path):
    with start_cluster(tmp_path) as cluster:
        ids, model = cluster.member_ids(), Model(3)
        put_keys(cluster, cluster.members[0], "key")
        check_same_keys(cluster, 25)
        save_images(cluster, SHORT)
        for member in cluster.members:
            member.restart(flags=[*member.flags, "--initial-cluster-state=existing"], wait=False)
        put_keys(cluster, cluster.members[0], "last", 1)
        check_same_keys(cluster, 26)
        save_images(cluster, FULL)

        for seed in range(PATHS):
            replay(seed, cluster, ids, model)
