"""A cluster for tests: members fail in every way, and the others go on. On the real etcd: examples/testing."""

from dataclasses import replace

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.testing import EtcdCluster
from etcdkit.throwaway.member import NotStarted
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow


def test_the_others_go_on_whatever_happens_to_one(etcd_cluster: EtcdCluster) -> None:
    cluster = etcd_cluster
    first = cluster.leader()
    with replace(cluster.target, endpoints=[first.endpoint]).rpc_client() as client:
        client.kv.put(b"a", b"1")
        first.cut()
        assert cluster.leader() is not first
        with pytest.raises(EtcdError):
            client.kv.put(b"a", b"2", timeout=0.2)
        assert client.kv.get(b"a", serializable=True).kvs[0].value == b"1", "clients still reach it"
        first.heal()
        client.kv.put(b"a", b"3")

    second = cluster.leader()
    second.kill()
    assert cluster.leader() is not second
    second.start()

    fourth = cluster.add()
    assert cluster.members[3] is fourth and len(cluster.endpoints) == 4
    with replace(cluster.target, endpoints=[fourth.endpoint]).rpc_client() as client:
        assert client.kv.get(b"a").kvs[0].value == b"3"
        fourth.cut()
        cluster.reset()
        assert client.kv.get(b"", prefix=True).count == 0


def test_members_start_one_by_one_after_all_were_killed(etcd_cluster: EtcdCluster) -> None:
    with etcd_cluster.client(timeout=PATIENCE_SECONDS) as client:
        client.put("a", "1")
    for member in etcd_cluster.members:
        member.kill()

    for member in etcd_cluster.members:
        member.start()

    with replace(etcd_cluster.target, endpoints=[member.endpoint]).rpc_client() as client:
        assert client.kv.get(b"a", serializable=True).kvs[0].value == b"1"


def test_a_cut_holds_for_a_script_whose_etcd_dials_before_it_is_ready(tmp_path):
    script = tmp_path / "etcd"
    script.write_text(f'#!/bin/sh\n"{ours_binary("etcd")}" "$@"\necho ended\n')
    script.chmod(0o755)
    with EtcdCluster(executable=str(script)) as cluster:
        leader = cluster.leader()
        member = next(each for each in cluster.members if each is not leader)
        member.kill()
        member.cut()
        offset = member.log_bytes
        member.launch()

        wait_until(lambda: "elected leader" in (log := member.read_log(offset)) or log.count("a new election") > 1)

        assert "elected leader" not in member.read_log(offset)


def cluster_of_one(folder, at_first_join):
    """The first start of an added member runs this shell command before etcd."""
    script = folder / "etcd"
    script.write_text(
        "#!/bin/bash\n"
        f'if [[ $* = *state=existing* ]] && mkdir "{folder}/tried" 2>/dev/null; then {at_first_join}; fi\n'
        f'exec "{ours_binary("etcd")}" "$@"\n'
    )
    script.chmod(0o755)
    return EtcdCluster(1, executable=str(script))


def test_a_new_member_is_started_again_if_its_peer_lists_one_member_less(tmp_path):
    """As a follower does that has not applied the addition yet."""
    one_more = 'set -- "${@/--initial-cluster=/--initial-cluster=more=http://127.0.0.1:1,}"'
    with cluster_of_one(tmp_path, one_more) as cluster:
        added = cluster.add()

        assert added.is_running and "member count is unequal" in added.log


def test_add_raises_if_the_new_member_ends_for_another_reason(tmp_path):
    with cluster_of_one(tmp_path, "exit 3") as cluster, pytest.raises(NotStarted, match="exit code 3"):
        cluster.add()
