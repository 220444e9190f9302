"""Two requests for one peer URL within a second have the same member ID. Each member must know which one counted."""

import json
import subprocess

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.throwaway.ports import free_port
from tests.e2e.clusters.equal_ids import try_both_roles
from tests.e2e.doctor.reports import PATIENT, only
from tests.support.faults.repairs import REBUILT, put_keys, start_cluster, truncate_store
from tests.support.ours import ours_binary
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow(order=5)


def add_voter_after_refusal(cluster):
    with cluster.client(cluster.members[0]) as client:
        client.cluster.member_add([f"http://127.0.0.1:{free_port()}"], is_learner=True)
        return wait_until(lambda: try_both_roles(client))


def list_roles(cluster, member):
    with cluster.client(member) as client:
        listed = wait_until(lambda: client.cluster.member_list(linearizable=True), ignoring=EtcdError)
    return {each.ID: each.isLearner for each in listed.members}


def test_the_voter_stays_one_after_a_restart_and_a_rebuild(tmp_path):
    with start_cluster(tmp_path, 2, flags=["--snapshot-count=10000"], steady=True) as cluster:
        member = cluster.members[0]
        voter_id = add_voter_after_refusal(cluster)
        roles = list_roles(cluster, member)
        assert roles[voter_id] is False

        member.restart(flags=["--max-learners=2"])
        assert list_roles(cluster, member) == roles

        member.restart(flags=["--snapshot-count=10"])
        assert list_roles(cluster, member) == roles

        put_keys(cluster, member, "key")
        truncate_store(member)
        member.restart(flags=["--max-learners=2"])
        assert member.count(REBUILT) == 1 and list_roles(cluster, member) == roles


def test_doctor_reports_members_that_disagree_about_a_role(tmp_path):
    with start_cluster(tmp_path, 2, own_flags=[[], ["--max-learners=2"]], steady=True) as cluster:

        def find_disagreements():
            command = [ours_binary("etcdctl"), f"--endpoints={cluster.members[0].endpoint}", PATIENT, "doctor"]
            done = subprocess.run([*command, "-w", "json", only("agreement")], capture_output=True, check=False)
            return [each for each in json.loads(done.stdout)["findings"] if each["check"] == "agreement"]

        voter_id = add_voter_after_refusal(cluster)
        [finding] = wait_until(find_disagreements)
        assert finding["severity"] == "critical" and f"member remove {voter_id:x}" in finding["command"]
        assert "is a voter for m0, but a learner for m1" in str(finding)

        cluster.ctl("member", "remove", f"{voter_id:x}")
        assert find_disagreements() == []
