"""Downgrades beside the real etcd 3.5.1: same codes, texts and files; in one cluster, through either of them.

3.5.1 never answers what it puts into the log for a downgrade: it tells the client of a time-out. We say that it is
done; what it did is compared.
"""

import http.client
from pathlib import Path
from typing import Any, Final

import pytest

from etcdkit.base.errors import UNAVAILABLE
from etcdkit.pb import rpc_pb2 as pb
from tests.support.compat.both import Client, Starter, run_on_both, run_restarting
from tests.support.compat.mixed import move_leader, start_mixed_cluster
from tests.support.harness import EtcdProcess, wait_until_healthy
from tests.support.machine import go_etcd
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=3)

VALIDATE, ENABLE, CANCEL = pb.DowngradeRequest.VALIDATE, pb.DowngradeRequest.ENABLE, pb.DowngradeRequest.CANCEL
CHECK: Final = "--experimental-downgrade-check-time=50ms"
VERSIONS: Final = (
    *("3.4", "3.4.0", "3.4.7", "03.4", "3.4.0-rc.1", "3.4.0-", "3.4.0+git", "3.4.0+", "3.4.0-a+b", "3.4.0+a-b"),
    *("3.5", "3.3", "3.6", "4.4", "2.4", "", "x", "3", "v3.4", "3.4.", ".4", "-1.2", "3.4.0.0", "3.4-rc", " 3.4"),
    *("9223372036854775807.1", "9223372036854775808.1", "3.4.9223372036854775808", "3.4.0-ä", "3.4.0-a_b", "3.04.00"),
)


def ask(client: Client, action: int, version: str = "") -> tuple[int, str]:
    request = pb.DowngradeRequest(action=action, version=version)  # type: ignore[arg-type]
    return client.status("Maintenance/Downgrade", request.SerializeToString())


def decide(client: Client, action: int, version: str = "") -> None:
    """Enable or cancel: 3.5.1 does it and says that it timed out."""
    assert ask(client, action, version) in ((0, ""), (UNAVAILABLE, "etcdserver: request timed out"))


def is_downgrading(url: str, method: str = "GET") -> tuple[int, bytes, str | None]:
    """Ask a member as another member does."""
    connection = http.client.HTTPConnection(url.partition("://")[2], timeout=PATIENCE_SECONDS)
    try:
        connection.request(method, "/downgrade/enabled")
        response = connection.getresponse()
        return response.status, response.read(), response.getheader("Content-Type")
    finally:
        connection.close()


def test_what_may_be_asked_and_how_it_is_refused(tmp_path: Path) -> None:
    def script(server: EtcdProcess) -> Any:
        with Client(server.endpoint) as client:
            seen: list[Any] = [(version, ask(client, VALIDATE, version)) for version in VERSIONS]
            seen.append(client.call("Maintenance/Downgrade", pb.DowngradeRequest(version="3.4"), pb.DowngradeResponse))
            seen += [ask(client, CANCEL), ask(client, 5), ask(client, ENABLE, "3.3"), ask(client, ENABLE, "x")]
            seen += [is_downgrading(server.peer_url), is_downgrading(server.peer_url, "POST")]
            decide(client, ENABLE, "3.4.7")
            seen += [is_downgrading(server.peer_url), ask(client, ENABLE, "3.4"), ask(client, VALIDATE, "3.4")]
            seen.append(ask(client, VALIDATE, "3.3"))
            seen.append(client.call("Maintenance/Hash", pb.HashRequest(), pb.HashResponse).hash)
            decide(client, CANCEL)
            seen += [is_downgrading(server.peer_url), ask(client, CANCEL), ask(client, VALIDATE, "3.4")]
            seen.append(client.call("Maintenance/Hash", pb.HashRequest(), pb.HashResponse).hash)
            return seen

    both = run_on_both(tmp_path, script, real=go_etcd("3.5.37") / "etcd")  # Hash of 3.5.1 lacks the client URLs
    assert both.ours == both.theirs


def test_a_downgrade_survives_a_restart(tmp_path: Path) -> None:
    """Cancelled, it is over. Enabled, a real 3.5 member does not start any more; ours does, and warns."""

    def script(start: Starter) -> Any:
        with start() as server, Client(server.endpoint) as client:
            decide(client, ENABLE, "3.4")
            decide(client, CANCEL)
        with start() as server, Client(server.endpoint) as client:
            seen = is_downgrading(server.peer_url)
            decide(client, ENABLE, "3.4")
        with start(wait=False) as server:
            if server.data_dir.parent.name == "real":
                assert server.process.wait(PATIENCE_SECONDS) == 1
            else:
                wait_until_healthy(server)
        return seen

    both = run_restarting(tmp_path, script)
    assert both.ours == both.theirs
    real, ours = [(tmp_path / kind / "default.log").read_text() for kind in ("real", "ours")]
    for text in (real, ours):
        assert '"msg":"The server is ready to downgrade","target-version":"3.4.0"' in text
    assert "invalid downgrade; server version is not allowed to join when downgrade is enabled" in real
    assert "a downgrade is enabled; `etcdctl downgrade cancel` ends it" in ours


@pytest.mark.parametrize(("leads", "through"), [("ours", "real"), ("real", "ours")])
def test_in_one_cluster(tmp_path: Path, leads: str, through: str) -> None:
    """All of them know it at once, and whoever leads looks whether the others have come down."""
    with start_mixed_cluster(tmp_path, ["real", "ours", "real"], flags=[CHECK]) as cluster:
        members = {"real": cluster.members[0], "ours": cluster.members[1]}
        move_leader(cluster, members[leads])

        def do_all_say(answer: bytes) -> bool:
            return all(is_downgrading(member.peer_url)[1] == answer for member in cluster.members)

        with Client(members[through].endpoint) as client:
            wait_until(lambda: ask(client, VALIDATE, "3.4") == (0, ""))
            decide(client, ENABLE, "3.4")
            assert do_all_say(b"true")
            for member in cluster.members:
                with Client(member.endpoint) as other:
                    assert ask(other, ENABLE, "3.4")[1] == "etcdserver: cluster has a downgrade job in progress"
            wait_until(lambda: "mismatching etcd version" in members[leads].log_path.read_text())
            decide(client, CANCEL)
        assert do_all_say(b"false")
        for member in cluster.members:
            assert '"msg":"The server is ready to downgrade"' in member.log_path.read_text()
