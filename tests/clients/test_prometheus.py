"""Prometheus on a cluster of ours: contrib's alerts are silent while all is well and fire when not, its panels show."""

import threading
from functools import partial
from pathlib import Path

import pytest
import yaml

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.request import watch_request
from tests.clients.prometheus import Prometheus, hasten
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import find_program, need
from tests.support.monitoring import RULES, panel_expressions
from tests.support.ours import ours_binary
from tests.support.patience import wait_until
from tests.support.patient_client import patient_client

pytestmark = pytest.mark.slow(order=4)

# They say that the machine is slow, which one full of tests may be.
OF_SPEED = {f"Etcdkit{name}" for name in ("CallsSlow", "PeersSlow", "HeartbeatsLate", "DiskSyncSlow", "DiskCommitSlow")}
CALLS_PAUSE_SECONDS = 0.05


def use(endpoints: list[str], stop: threading.Event) -> None:
    """Do a little of everything, an error of the caller's included."""
    with patient_client(endpoints) as client, client.watch(watch_request(b"key")):
        number = 0
        while not stop.wait(CALLS_PAUSE_SECONDS):
            number += 1
            client.kv.put(b"key", b"%d" % number)
            client.kv.delete(b"key")
            try:
                client.kv.get(b"key", revision=1 << 40)
            except EtcdError:
                continue


def without_data(prometheus: Prometheus) -> list[str]:
    expressions = [text.replace("$job", ".*") for text in panel_expressions()]
    return [text for text in expressions if not prometheus.query(text)]


def bad_alerts(prometheus: Prometheus) -> set[tuple[str, str]]:
    return {(name, instance) for name, instance in prometheus.firing() if name not in OF_SPEED}


def wait_alerts(prometheus: Prometheus, expected: set[tuple[str, str]]) -> None:
    """A member that stalls for seconds misses its scrapes, and counts as down until it answers again."""
    wait_until(lambda: bad_alerts(prometheus) == expected, lambda: f"{expected}, not {bad_alerts(prometheus)}")


def test_alerts_and_panels(tmp_path: Path) -> None:
    program = need("prometheus", partial(find_program, "prometheus"))
    stop = threading.Event()
    with start_etcd_cluster(
        tmp_path, 3, binaries=[ours_binary("etcd")] * 3, flags=["--metrics=extensive"], steady=True
    ) as cluster:
        targets = [member.endpoint for member in cluster.members]
        rules = hasten(yaml.safe_load(RULES.read_text()))
        user = threading.Thread(target=use, args=(targets, stop))
        with Prometheus(program, tmp_path, targets, rules) as prometheus:
            wait_until(prometheus.is_ready, "it answers")
            user.start()
            try:
                wait_until(lambda: len(prometheus.query("up == 1")) == 3, "it scrapes")
                wait_until(lambda: not without_data(prometheus), "every panel shows something")
                wait_until(
                    lambda: all(rule["health"] == "ok" for rule in prometheus.rules()), "every rule was looked at"
                )
            finally:
                stop.set()
                user.join()
            wait_alerts(prometheus, set())

            leader = cluster.leader()
            leader.kill()
            expected = {("EtcdkitMemberDown", leader.endpoint), ("EtcdkitMemberUnreachable", "")}
            wait_alerts(prometheus, expected)

            second, third = (member for member in cluster.members if member is not leader)
            second.kill()
            expected |= {("EtcdkitMemberDown", second.endpoint)}
            expected |= {("EtcdkitQuorumAtRisk", ""), ("EtcdkitNoLeader", third.endpoint)}
            wait_alerts(prometheus, expected)
