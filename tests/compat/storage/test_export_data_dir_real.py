"""Real etcd, ours, real etcd: `etcdutl export-data-dir` gives the member back with everything in it."""

import json
import subprocess
import urllib.request
from functools import partial
from pathlib import Path
from typing import Any, Final

import pytest

from tests.support.compat.directories import look, write
from tests.support.etcdctl import real_ctl
from tests.support.harness import EtcdProcess, free_port, start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

ROOT: Final = "--user=root:pw"
V2: Final = "--enable-v2"


def put_v2(server: EtcdProcess, key: str) -> None:
    request = urllib.request.Request(f"{server.client_url}/v2/keys/{key}", data=b"value=v", method="PUT")
    urllib.request.urlopen(request).close()


def look_aside(server: EtcdProcess, user: str = "") -> dict[str, Any]:
    """Return what the keys do not show: users, roles, and the keys of the v2 API."""
    as_user = [user] if user else []
    with urllib.request.urlopen(f"{server.client_url}/v2/keys/?recursive=true&sorted=true") as answer:
        v2 = json.loads(answer.read())["node"]
    return {
        "users": real_ctl(server.endpoint, *as_user, "user", "get", "ann"),
        "role": real_ctl(server.endpoint, *as_user, "role", "get", "reader"),
        "v2": v2,
    }


def add_users(server: EtcdProcess) -> None:
    for words in ("user add root:pw", "user add ann:secret", "role add reader", "user grant-role root root"):
        real_ctl(server.endpoint, *words.split())
    real_ctl(server.endpoint, "role", "grant-permission", "reader", "read", "key/", "key0")
    real_ctl(server.endpoint, "user", "grant-role", "ann", "reader")


@pytest.mark.parametrize("flags", [(V2,), (V2, "--snapshot-count=50")], ids=["no snapshot", "snapshots"])
@pytest.mark.parametrize("end", ["stopped", "killed"])
def test_there_and_back_again(flags: tuple[str, ...], end: str, tmp_path: Path) -> None:
    start = partial(start_etcd, tmp_path, flags=flags, client_port=free_port(), peer_port=free_port())
    with start(binary=reference_binary("etcd")) as server:
        write(server, seed=1, count=150)
        add_users(server)
        put_v2(server, "old")
        before = look(server)

    with start(binary=ours_binary("etcd")) as server:
        assert look(server) == before
        write(server, seed=2, count=150)
        put_v2(server, "new")
        seen = look(server)
        aside = look_aside(server)
        real_ctl(server.endpoint, "auth", "enable")
        if end == "killed":
            server.kill()

    target = tmp_path / "exported"
    words = ["export-data-dir", str(target), f"--data-dir={server.data_dir}"]
    done = subprocess.run([str(ours_binary("etcdutl")), *words], capture_output=True, text=True, check=True)
    assert "Start etcd 3.5 with" in done.stdout

    with start(binary=reference_binary("etcd"), data_dir=target) as server:
        assert look_aside(server, ROOT) == aside
        assert real_ctl(server.endpoint, "--user=ann:secret", "get", "key/", "--prefix", "--keys-only")
        real_ctl(server.endpoint, ROOT, "auth", "disable")
        assert look(server) == seen
        write(server, seed=3, count=50)


def test_a_cluster_goes_back_member_by_member(tmp_path: Path) -> None:
    with start_etcd_cluster(tmp_path, 3, binaries=[ours_binary("etcd")] * 3) as cluster:
        for number, member in enumerate(cluster.members):
            assert member.running is not None
            write(member.running, seed=number, count=60)
            member.stop()
            exported = tmp_path / f"exported{number}"
            words = ["export-data-dir", str(exported), f"--data-dir={member.data_dir}"]
            subprocess.run([str(ours_binary("etcdutl")), *words], check=True)
            member.data_dir.rename(tmp_path / f"old{number}")
            exported.rename(member.data_dir)
            member.restart(binary=reference_binary("etcd"))
        running = [member.running for member in cluster.members if member.running is not None]
        write(running[0], seed=9, count=20)
        states = [look(server) for server in running]
        assert all(state.hash_kv == states[0].hash_kv and state.kvs == states[0].kvs for state in states)


def test_a_forced_start_of_upstream_keeps_the_last_write_of_a_killed_single_member(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster:
        [member] = cluster.members
        member.restart(flags=["--backend-batch-interval=1h"])
        cluster.ctl("defrag")  # commits what the start has left in the buffer
        cluster.ctl("put", "last", "acknowledged")
        member.kill()
        command = [ours_binary("etcdutl"), "export-data-dir", tmp_path / "export", f"--data-dir={member.data_dir}"]
        exported = subprocess.run(command, capture_output=True, check=True)
        member.data_dir = tmp_path / "export"
        member.restart(binary=reference_binary("etcd"), flags=["--force-new-cluster"])
        assert "acknowledged" in cluster.ctl("get", "last")
        assert not exported.stderr
