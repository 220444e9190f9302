"""/livez and /readyz of live members: well, corrupt, without a majority, and without a vote."""

import http.client
from pathlib import Path
from typing import Final

import pytest

from etcdkit.pb import rpc_pb2 as pb
from tests.support.compat.both import Client
from tests.support.faults.repairs import WAITING, break_store, put_keys, start_cluster, start_until
from tests.support.harness import free_port, start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow

READY: Final = "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\nok\n"


def get(endpoint: str, path: str) -> tuple[int, str]:
    connection = http.client.HTTPConnection(endpoint, timeout=PATIENCE_SECONDS)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def test_one_that_is_well_and_then_corrupt(tmp_path: Path) -> None:
    with start_etcd(tmp_path, binary=ours_binary("etcd")) as server, Client(server.endpoint) as client:
        assert get(server.endpoint, "/readyz?verbose") == (200, READY)
        assert get(server.endpoint, "/livez?verbose") == (200, "[+]serializable_read ok\nok\n")
        for path in (
            "/livez",
            "/readyz",
            "/readyz/non_learner",
            "/livez/serializable_read",
            "/readyz?exclude=&exclude=x",
        ):
            assert get(server.endpoint, path) == (200, "ok\n"), path
        for path in ("/readyz/", "/readyz/x", "/livez/non_learner"):
            assert get(server.endpoint, path)[0] == 404, path

        alarm = pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=1, alarm=pb.CORRUPT)
        client.call("Maintenance/Alarm", alarm, pb.AlarmResponse)
        status, report = get(server.endpoint, "/readyz")
        assert status == 503 and report.splitlines()[0] == "[-]data_corruption failed: alarm activated: CORRUPT"
        assert get(server.endpoint, "/readyz/data_corruption")[0] == 503
        assert get(server.endpoint, "/readyz?exclude=data_corruption")[0] == 200
        assert get(server.endpoint, "/livez") == (200, "ok\n")
        metrics = get(server.endpoint, "/metrics")[1]
        assert 'etcd_server_healthcheck{name="data_corruption",type="readyz"} 0' in metrics
    log = (tmp_path / "default.log").read_text()
    assert '"some health checks cannot be excluded","missing-health-checks":"\\"x\\""' in log
    assert '"msg":"Health check error","path":"/readyz"' in log


def wait_ok(endpoint: str, path: str) -> None:
    """Return when a member that may only be starting says that all is well."""
    wait_until(lambda: get(endpoint, path)[0] == 200, path, ignoring=OSError)


def test_one_without_a_majority_lives_and_is_not_ready(tmp_path: Path) -> None:
    with start_etcd_cluster(tmp_path, 2, binaries=[ours_binary("etcd")] * 2) as cluster:
        left, killed = cluster.members
        wait_ok(left.endpoint, "/readyz")
        killed.kill()
        status, report = get(left.endpoint, "/readyz")
        assert status == 503
        assert "[+]serializable_read ok\n[-]linearizable_read failed: etcdserver: request timed out\n" in report
        assert get(left.endpoint, "/readyz?exclude=linearizable_read") == (200, "ok\n")
        assert get(left.endpoint, "/livez") == (200, "ok\n")


def test_one_without_a_vote_is_not_ready(tmp_path: Path) -> None:
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster:
        learner = cluster.add_member(learner=True, binary=ours_binary("etcd"))
        wait_ok(learner.endpoint, "/livez")
        status, report = get(learner.endpoint, "/readyz")
        assert status == 503 and "[-]non_learner failed: not supported for learner\n" in report
        assert get(cluster.members[0].endpoint, "/readyz") == (200, "ok\n")


@pytest.mark.parametrize("awaited", ["a quorum", "a donor"])
def test_one_that_waits_at_its_start_lives_and_is_not_ready(tmp_path, awaited):
    monitored = f"127.0.0.1:{free_port()}"
    with start_cluster(tmp_path) as cluster:
        member, *others = cluster.members
        put_keys(cluster, member, "old")
        for each in cluster.members:
            each.stop()
        member.flags = [*member.flags, f"--listen-metrics-urls=http://{monitored}"]
        if awaited == "a donor":
            break_store(member)
        start_until(member, WAITING if awaited == "a donor" else "serving peer traffic")

        assert get(monitored, "/livez") == (200, "ok\n")
        assert get(monitored, "/health?serializable=true")[0] == 200
        assert "\netcd_server_has_leader 0\n" in get(monitored, "/metrics")[1]
        for path in ("/health", "/readyz", "/readyz?exclude=linearizable_read"):
            assert get(monitored, path)[0] == 503, path

        for each in others:
            each.start(wait=False)
        wait_ok(monitored, "/readyz")
        assert get(member.endpoint, "/livez")[0] == 200
