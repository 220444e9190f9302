"""Random damage to one or two stores of a cluster under load, with TLS and a password, and kills during the repair.

A member that has exited is started again, as by systemd. After a trial with two victims, their copies are accepted,
because they have no witness. `make step ARGS=damage-cluster` runs 200 trials on one cluster. A trial's number is its
seed; ETCDKIT_DAMAGE_FIRST sets the first one.
"""

import itertools
import os
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.server.datadir.record import RecordFile
from tests.e2e.recovery.random_damage import FIRST, damage_file, flip_bit, overwrite_sector, shorten, swap_pages
from tests.support.faults.repairs import (
    INSTALLED,
    REBUILT,
    accept_store,
    forget_history,
    put_keys,
    read_keys,
    start_cluster,
    store_of,
)
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow(order=5)

TRIALS = int(os.environ.get("ETCDKIT_DAMAGE_TRIALS", "3"))
READY = "ready to serve client requests"
KILL_POINTS = [
    None,
    "self-repair: the store is corrupt",
    "receiving database snapshot",
    "received and saved",
    INSTALLED,
]


def change_value(rng, content, copies):
    content[:] = content.replace(b"value of first/", b"value of First/")


# Trials take these and the kill points in turn, so that a short run has each. None deletes the store.
DAMAGES = [change_value, flip_bit, None, overwrite_sector, swap_pages, change_value, shorten]


class Unit:
    """Starts a member whenever it has exited."""

    def __init__(self, member):
        self.member = member
        self._log_offset = 0

    def has_logged(self, *texts):
        """Return whether its present process has logged one of the texts."""
        if self.member.running.process.poll() is not None:
            self._log_offset = self.member.log_path.stat().st_size
            self.member.restart(wait=False)
        with self.member.log_path.open("rb") as file:
            file.seek(self._log_offset)
            log = file.read()
        return any(text.encode() in log for text in texts)


@contextmanager
def writing(cluster, seed, acknowledged):
    is_over = threading.Event()

    def write(member):
        with cluster.client(member, timeout=1) as client:
            for number in itertools.count():
                if is_over.wait(0.05):
                    return
                key = f"{seed}/{member.name}/{number}".encode()
                with suppress(EtcdError):
                    acknowledged[key] = key, client.kv.put(key, key).header.revision

    with ThreadPoolExecutor(3) as pool:
        writers = [pool.submit(write, member) for member in cluster.members]
        try:
            yield
        finally:
            is_over.set()
    for writer in writers:
        writer.result()


def damage(rng, member, kind):
    """A running member is killed afterwards: it may never read the damaged page."""
    if rng.random() < 0.5:
        member.kill()
    forget_history(member)
    if kind is None:
        store_of(member).unlink()
    else:
        damage_file(store_of(member), kind, rng, [])
    time.sleep(rng.random() * 0.3)
    member.kill()


def read_hashes(cluster, revision):
    hashes = set()
    for member in cluster.members:
        with cluster.client(member, timeout=5) as client:
            hashes.add(client.maintenance.hash_kv(revision).hash)
    return hashes


def run_trial(seed, cluster, units, acknowledged):
    """Return the number of kills during a repair."""
    rng, kills = random.Random(seed), 0

    def describe():
        return f"seed {seed}:\n" + "\n".join(unit.member.running.log_tail() for unit in units)

    def are_ready():
        return all([unit.has_logged(READY) for unit in units])

    with writing(cluster, seed, acknowledged):
        victims = rng.sample(units, rng.choice([1, 2]))
        for unit, kind in zip(victims, [DAMAGES[seed % len(DAMAGES)], rng.choice(DAMAGES)], strict=False):
            damage(rng, unit.member, kind)
        if point := KILL_POINTS[seed % len(KILL_POINTS)]:
            wait_until(lambda: are_ready() or victims[0].has_logged(point), describe, pause_seconds=0.005)
            if victims[0].has_logged(point):
                rng.choice([victims[0], *units]).member.kill()  # maybe the donor
                kills += 1
        wait_until(are_ready, describe)
        count = len(acknowledged)
        wait_until(lambda: are_ready() and len(acknowledged) > count + 10, describe)

    revision = max(revision for _, revision in acknowledged.values())
    hashes = wait_until(lambda: are_ready() and read_hashes(cluster, revision), describe, ignoring=EtcdError)
    assert len(hashes) == 1, f"seed {seed}: the hashes differ"
    assert acknowledged.items() <= read_keys(cluster, victims[0].member).items(), f"seed {seed}: a write is lost"
    if len(victims) > 1:
        for unit in victims:
            accept_store(unit.member)
    records = [RecordFile(member.data_dir / "member") for member in cluster.members]
    wait_until(lambda: are_ready() and not any(record.load().is_unchecked for record in records), describe)
    return kills


@pytest.mark.timeout(max(300, 60 * TRIALS))
def test_all_members_serve_again_with_every_write(tmp_path):
    flags = ["--election-timeout=500", "--heartbeat-interval=50"]
    with start_cluster(tmp_path, tls=True, password="secret", flags=flags) as cluster:
        put_keys(cluster, cluster.members[0], "first")
        ids, acknowledged = cluster.member_ids(), read_keys(cluster, cluster.members[0])
        units = [Unit(member) for member in cluster.members]

        kills = sum(run_trial(seed, cluster, units, acknowledged) for seed in range(FIRST, FIRST + TRIALS))

        assert cluster.member_ids() == ids
        repairs = sum(member.count(INSTALLED) + member.count(REBUILT) for member in cluster.members)
        assert not any(member.count("lost log entries") for member in cluster.members)
    print(f"{TRIALS} trials, {repairs} repairs, {kills} kills during a repair; all {len(acknowledged)} writes kept")
    assert repairs or TRIALS < 3
