"""`etcdctl doctor` beside a learner that is meant to stay one. test_doctor.py has the advice for other learners."""

from etcdkit.testing import EtcdServer
from etcdkit.testing.ports import free_port
from tests.e2e.doctor.test_doctor import PATIENT, ctl, is_complete, only, report
from tests.harness import start_etcd
from tests.ours import ours_binary


def test_a_single_voter_is_not_told_to_promote_its_standby(tmp_path):
    port = free_port()
    with EtcdServer() as server:
        done = ctl(server, "member", "add", "standby", "--learner", f"--peer-urls=http://127.0.0.1:{port}", PATIENT)
        with start_etcd(
            tmp_path,
            binary=ours_binary("etcd"),
            name="standby",
            peer_port=port,
            initial_cluster=done.stdout.split('ETCD_INITIAL_CLUSTER="')[1].split('"')[0],
            flags=["--initial-cluster-state=existing"],
            wait=False,
        ):
            report(server, [], only("members", "lag"), until=is_complete)
            found = report(server, ["quorum"], only("quorum", "members", "learners"), until=is_complete)
            assert "promote" not in found["quorum"]["command"]
        assert "standby does not answer" in str(report(server, ["members"], only("members")))
