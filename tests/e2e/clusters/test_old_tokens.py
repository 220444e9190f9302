"""A token that has ended stays ended: at a member that catches up, and after a restore."""

import json
import subprocess
import time
import urllib.error
import urllib.request

import pytest

from tests.support.harness import clean_environment
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

TTL_SECONDS = 3


def post(member, path, body, token=""):
    headers = {"authorization": token} if token else {}
    request = urllib.request.Request(f"{member.client_url}/v3/{path}", json.dumps(body).encode(), headers)
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE_SECONDS) as answer:
            return json.load(answer)
    except urllib.error.HTTPError as error:
        with error:
            return json.load(error)


def log_in(member):
    return post(member, "auth/authenticate", {"name": "root", "password": "secret"})["token"]


def read(member, token):
    """Return the error's text, or `served`."""
    return post(member, "kv/range", {"key": "YQ=="}, token).get("message", "served")


@pytest.mark.parametrize("absence", ["stopped", "paused"])
def test_a_member_that_catches_up_does_not_revive_an_expired_token(tmp_path, absence):
    flags = [f"--auth-token-ttl={TTL_SECONDS}", "--bcrypt-cost=4"]
    binaries = [ours_binary("etcd")] * 3
    with start_etcd_cluster(tmp_path, 3, binaries=binaries, flags=flags, password="secret", steady=True) as cluster:
        leader = cluster.leader()
        away = next(member for member in cluster.members if member is not leader)
        leave, come_back = (
            (away.stop, away.start) if absence == "stopped" else (away.running.pause, away.running.resume)
        )
        leave()
        try:
            old = log_in(leader)
            time.sleep(TTL_SECONDS + 1)  # the token's lifetime
        finally:
            come_back()

        wait_until(lambda: read(away, log_in(leader)) == "served", lambda: "a new token to work")
        assert read(away, old) == "etcdserver: invalid auth token"


def test_a_jwt_outlives_a_restart_but_not_a_restore(tmp_path):
    key, backup = tmp_path / "key", tmp_path / "backup"
    key.write_text("k" * 32)
    flags = [f"--auth-token=jwt,sign-method=HS256,priv-key={key},ttl=1h", "--bcrypt-cost=4"]
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], flags=flags, password="secret") as cluster:
        (member,) = cluster.members
        old = log_in(member)
        cluster.ctl("snapshot", "save", str(backup))
        member.restart()
        assert read(member, old) == "served"

        member.stop()
        member.data_dir.rename(tmp_path / "before")
        peers = cluster.list_peers()
        restore = [
            *(ours_binary("etcdutl"), "snapshot", "restore", backup, f"--data-dir={member.data_dir}"),
            *(f"--name={member.name}", f"--initial-cluster={peers}"),
            f"--initial-advertise-peer-urls={peers.partition('=')[2]}",
        ]
        subprocess.run(restore, check=True, capture_output=True, env=clean_environment())
        member.start()

        assert read(member, old) == "etcdserver: invalid auth token"
        assert read(member, log_in(member)) == "served"
