"""A member keeps no copy of a long key that is deleted and compacted."""

from contextlib import closing

import pytest

from etcdkit.client.rpc.request import watch_request
from tests.soak.usage import MB, measure
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=4)

ROUNDS, KEYS, KEY_BYTES = 30, 20, 250_000


def test_a_queue_of_long_keys_needs_little_memory(tmp_path):
    flags = [f"--memory-budget-bytes={64 * MB}"]
    with (
        start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], flags=flags) as cluster,
        cluster.client() as client,
        closing(client.watch(watch_request(b"queue/0/0/", range_end=b"queue/0/00"))) as watcher,
    ):
        watcher.start()
        used = []
        for turn in range(ROUNDS):
            for number in range(KEYS):
                client.kv.put(b"queue/%d/%d/" % (turn, number) + bytes(KEY_BYTES))
            revision = client.kv.delete(b"queue/", prefix=True).header.revision
            client.kv.compact(revision, physical=True)
            used.append(measure(cluster.members[0])["memory MB"])

        assert watcher.read(PATIENCE_SECONDS).events[0].kv.key == b"queue/0/0/" + bytes(KEY_BYTES)
        assert min(used[-5:]) - max(used[:5]) < ROUNDS * KEYS * KEY_BYTES / MB / 3, used
