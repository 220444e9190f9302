"""Doctor judges by member IDs and logs, not by addresses. It is quiet about a healthy cluster at any endpoints."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from etcdkit import Client, admin
from etcdkit.admin.doctor import diagnosis
from etcdkit.testing import EtcdCluster, EtcdServer
from etcdkit.throwaway.target import Target
from tests.e2e.client.overview import verdict_of_etcdctl
from tests.e2e.doctor.advice import connect, examine, restart
from tests.e2e.doctor.reports import PATIENT, SPEED, ctl_at, grpc_proxy, only, put_many, report
from tests.soak.health import watching_health
from tests.support.harness import free_port
from tests.support.harness_cluster import STEADY_FLAG, start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow

ABOUT_MEMBERS = only("quorum", "commits", "agreement", "members")
PATIENT_DIAL = f"--dial-timeout={PATIENCE_SECONDS}s"


def alias(member):
    return member.endpoint.replace("127.0.0.1", "localhost")


def test_one_member_under_two_names_is_no_split_brain(executable):
    with EtcdServer(executable=executable) as server:
        with Client([server.endpoint, alias(server)], timeout=PATIENCE_SECONDS) as client:
            assert examine(client, "agreement") == []
        both = f"{server.endpoint},{alias(server)}"
        # The dashboard waits only two seconds for a member.
        verdict = wait_until(lambda: not (text := verdict_of_etcdctl(both)).startswith("No quorum") and text)
        assert verdict.startswith("Health")


def test_a_load_balancer_and_several_client_urls_under_load(tmp_path):
    with EtcdCluster(flags=[STEADY_FLAG]) as cluster, EtcdServer() as stranger:
        first, second, third = cluster.members
        # From here, some of its URLs lead to another member, and to another cluster.
        urls = ",".join(f"http://{each}" for each in (stranger.endpoint, first.endpoint, alias(second)))
        restart(second, [f"--advertise-client-urls={urls}"])
        with grpc_proxy(cluster, tmp_path, "--advertise-client-url=") as proxy, ThreadPoolExecutor() as pool:
            load = pool.submit(put_many, cluster.target, 1000)
            for endpoints in ([first.endpoint], proxy.endpoints, [*proxy.endpoints, third.endpoint, alias(third)]):
                done = ctl_at(Target(endpoints), "doctor", ABOUT_MEMBERS, PATIENT, PATIENT_DIAL)
                assert done.stdout == "3 of 3 voters work; 1 more may fail.\nNo problem found.\n", done.stderr
            load.result()


def test_an_advertised_zero_address_hides_no_dead_member():
    with EtcdCluster() as cluster:
        first, _, last = cluster.members
        zero = f"http://0.0.0.0:{first.endpoint.partition(':')[2]}"  # On Linux it leads to loopback.
        last_id = ctl_at(Target([last.endpoint]), "endpoint", "status", PATIENT).stdout.split(", ")[1]
        assert "leads each client to its own machine" not in last.log
        restart(last, [f"--advertise-client-urls={zero}"])
        wait_until(lambda: "leads each client to its own machine" in last.log, lambda: last.log)
        report(cluster, [], ABOUT_MEMBERS)
        at_first = replace(cluster.target, endpoints=[first.endpoint])
        one_finding = {"until": lambda found: len(found["findings"]) == 1}  # an election adds others
        found = report(at_first, ["members"], only("members"), PATIENT, **one_finding)
        assert "--endpoints=ALL_MEMBERS" in found["members"]["command"]

        assert ctl_at(cluster, "endpoint", "health", "--cluster", PATIENT).returncode == 0  # by its own address
        for command in ("endpoint health", "endpoint status", "endpoint hashkv", "defrag"):
            done = ctl_at(at_first, *command.split(), "--cluster", PATIENT)
            assert done.returncode == 1 and "answered in place of member" in done.stderr, command

        last.kill()

        absence = f"answered in place of member {last_id}"
        wait_until(
            lambda: absence in (it := ctl_at(cluster, "endpoint", "health", "--cluster")).stderr and it.returncode
        )
        two_work = {"until": lambda found: found["working_voters"] == 2}
        found = report(cluster, ["members", "not-checked"], only("members"), "--command-timeout=2s", **two_work)
        assert found["members"]["command"] == f"systemctl restart etcd  # on {last.name}"


def test_the_summary_for_a_lone_member_on_loopback():
    with EtcdServer() as server:
        done = ctl_at(server, "doctor", SPEED, PATIENT, PATIENT_DIAL)
        assert done.returncode == 1
        assert done.stdout.splitlines()[1] == (
            "If this single member listens only on loopback, these warnings are for production: quorum, authentication."
        )
        assert report(server, ["quorum"], only("quorum"))["production_only"] == ["quorum"]


def test_a_refused_connection_is_named():
    closed = f"127.0.0.1:{free_port()}"
    refused = f"connection refused: {closed}"
    with Client(closed, timeout=1) as client:
        wait_until(lambda: refused in examine(client, "quorum")[0].text)
    with EtcdServer() as server, Client([server.endpoint, closed], timeout=2) as client:
        wait_until(lambda: any(f"endpoint {closed}: {refused}" in each.text for each in examine(client, "members")))


def test_an_election_during_the_survey_is_no_lost_quorum(monkeypatch):
    run_checks, seen = diagnosis._run_checks, []

    def run_and_heal(*arguments):
        facts, found = run_checks(*arguments)
        seen.append(any(each.is_critical for each in found))
        cluster.members[0].heal()
        for member in cluster.members:
            member.wait_ready()
        return facts, found

    with EtcdCluster(2, flags=[STEADY_FLAG]) as cluster, connect(cluster) as client:
        cluster.members[0].cut()
        wait_until(lambda: not any(client.maintenance.status(each).leader_id for each in cluster.endpoints))
        monkeypatch.setattr(diagnosis, "_run_checks", run_and_heal)
        found = admin.diagnose(client, skip=ABOUT_MEMBERS.partition("=")[2])
    assert seen == [True, False] and found.working_voters == 2


def test_a_rolling_restart_with_tls_and_a_password(tmp_path):
    async def restart_all():
        for member in cluster.members:
            async with watching_health(cluster):
                await asyncio.to_thread(member.stop)
                member.start(wait=False)
                await asyncio.to_thread(member.wait_until_healthy)

    binaries = [ours_binary("etcd")] * 3
    with start_etcd_cluster(tmp_path, 3, binaries=binaries, tls=True, password="a", steady=True) as cluster:
        asyncio.run(restart_all())
