"""A rolling restart under load, with TLS and a password: no failed request, no lost lease, no gap in a watch.

Upstream's clientv3 and both of our clients get all endpoints. ETCDKIT_RESTART_ROUNDS repeats the restarts.
"""

import asyncio
import itertools
import os
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from etcdkit import AsyncClient, Client
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import build_go_program
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)

ROUNDS = int(os.environ.get("ETCDKIT_RESTART_ROUNDS", "1"))
PASSWORD = "secret"
LEASE_SECONDS = 10
PAUSE_SECONDS = 0.005


@pytest.fixture
def go_load(tmp_path):
    return build_go_program("steady_load", tmp_path)


def write(client, lease, ending):
    """Put and read new keys; return their number."""
    for count in itertools.count():
        if ending.wait(PAUSE_SECONDS):
            return count
        revision = client.put(f"sync/{count}", "", lease=lease)
        assert client.get(f"sync/{count}").mod_revision == revision


async def write_async(endpoints, access, ending):
    async with AsyncClient(endpoints, **access) as client:
        for count in itertools.count():
            if ending.is_set():
                return count
            revision = await client.put(f"async/{count}", "")
            assert (await client.get(f"async/{count}")).mod_revision == revision
            await asyncio.sleep(PAUSE_SECONDS)


def follow(client, seen):
    """Each revision must create one key. The last one is from the Go program."""
    with client.watch(prefix="", since=2) as changes:
        while "end" not in seen:
            change = changes.read(timeout=PATIENCE_SECONDS)
            assert (change.kv.mod_revision, change.kv.version) == (2 + len(seen), 1)
            seen.add(change.kv.name)


@pytest.mark.needs("go")
def test_clients_do_not_notice_a_rolling_restart(tmp_path, go_load):
    with ExitStack() as stack:
        ours = [ours_binary("etcd")] * 3
        cluster = stack.enter_context(start_etcd_cluster(tmp_path, 3, binaries=ours, tls=True, password=PASSWORD))
        ca = str(cluster.tls.authority.cert)
        access = {"user": "root", "password": PASSWORD, "ca": ca, "timeout": PATIENCE_SECONDS}
        pool = stack.enter_context(ThreadPoolExecutor(3))
        client = stack.enter_context(Client(cluster.endpoints, **access))
        lease = stack.enter_context(client.lease(ttl=LEASE_SECONDS))
        command = [go_load, cluster.endpoints, ca, PASSWORD]
        go = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        stack.callback(go.kill)
        ending, seen = threading.Event(), set()
        stack.callback(ending.set)
        watcher = pool.submit(follow, client, seen)
        writers = [
            pool.submit(write, client, lease, ending),
            pool.submit(asyncio.run, write_async(cluster.endpoints, access, ending)),
        ]

        def has_seen(count):
            for thread in (watcher, *writers):
                assert not thread.done(), thread.result()
            return len(seen) >= count and {"go/1", "sync/0", "async/0"} <= seen

        def wait_for_load():
            wanted = len(seen) + 100
            wait_until(lambda: has_seen(wanted), "more puts", needs=go)

        for member in cluster.members * ROUNDS:
            wait_for_load()
            member.restart()
        wait_for_load()
        ending.set()
        puts = sum(writer.result() for writer in writers)
        printed, _ = go.communicate(timeout=PATIENCE_SECONDS)
        assert go.returncode == 0
        watcher.result()

        assert len(seen - {"end"}) == puts + int(printed)
        assert not lease.lost.is_set()
        assert any(member.count("leadership transfer finished") for member in cluster.members)
