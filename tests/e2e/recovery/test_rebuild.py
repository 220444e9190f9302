"""A single member that rebuilds its store from its log is as it was before."""

import json
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

from etcdkit.base.errors import TooManyLearners
from etcdkit.throwaway.ports import free_port
from tests.support.faults.repairs import (
    GATE_OFF,
    REBUILT,
    accept_store,
    check_same_keys,
    old_store_of,
    put_keys,
    read_metric,
    start_cluster,
    truncate_store,
)
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.small_disk import MIB

pytestmark = pytest.mark.slow(order=5)


def rebuild(member, *flags):
    truncate_store(member)
    member.restart(flags=flags)
    assert member.count(REBUILT) == 1


def list_ids(cluster):
    with cluster.client(cluster.members[0]) as client:
        return {member.ID for member in client.cluster.member_list().members}


def test_compactions_keep_up_with_the_replay(tmp_path):
    with start_cluster(tmp_path, 1) as cluster:
        with cluster.client() as client:
            for _ in range(60):
                for _ in range(3):
                    revision = client.kv.put(b"key", b"x" * 100_000).header.revision
                client.kv.compact(revision)

        rebuild(
            cluster.members[0], "--experimental-compaction-sleep-interval=1m", "--experimental-compaction-batch-limit=1"
        )

        with cluster.client() as client:
            assert client.maintenance.status().dbSize < 6 * MIB


def test_a_store_that_was_once_above_its_quota_takes_writes(tmp_path):
    with start_cluster(tmp_path, 1) as cluster:
        with cluster.client() as client:
            for _ in range(300):
                revision = client.kv.put(b"key", b"x" * 50_000).header.revision
            client.kv.compact(revision, physical=True)
            client.maintenance.defragment(timeout=PATIENCE_SECONDS)
        put_keys(cluster, cluster.members[0], "later", 2)

        rebuild(cluster.members[0], f"--quota-backend-bytes={4 * MIB}", "--backend-batch-limit=1")

        with cluster.client() as client:
            client.kv.put(b"new", b"")
            assert client.maintenance.status().dbSize < 2 * MIB
        check_same_keys(cluster, 4)


@pytest.mark.parametrize("limit_today", [1, 3])
def test_learners_are_judged_by_the_limit_of_their_time(tmp_path, limit_today):
    with start_cluster(tmp_path, 1, flags=["--max-learners=2"]) as cluster:
        [member] = cluster.members
        with cluster.client() as client:
            for _ in range(2):
                client.cluster.member_add([f"http://127.0.0.1:{free_port()}"], is_learner=True)
            with pytest.raises(TooManyLearners):
                client.cluster.member_add([f"http://127.0.0.1:{free_port()}"], is_learner=True)
        put_keys(cluster, member, "key")
        ids = list_ids(cluster)

        rebuild(member, f"--max-learners={limit_today}")
        assert list_ids(cluster) == ids

        member.restart()  # it has no snapshot now, so it replays those entries again
        assert list_ids(cluster) == ids


def test_a_learner_that_has_run_stays_without_a_snapshot(tmp_path):
    flags = ["--max-learners=2", "--snapshot-count=10000"]
    with start_cluster(tmp_path, 1, flags=flags) as cluster:
        [member] = cluster.members
        for _ in range(2):
            learner = cluster.add_member(learner=True, binary=member.binary, flags=flags)
            wait_until(lambda learner=learner: learner.count("ready to serve"))
            learner.kill()
        ids = list_ids(cluster)

        rebuild(member)

        assert list_ids(cluster) == ids


def test_old_tokens_do_not_become_valid_again(tmp_path):
    with start_cluster(tmp_path, 1, password="secret") as cluster:
        [member] = cluster.members

        def post(path, body, token=""):
            request = Request(
                f"{member.client_url}/v3/{path}", json.dumps(body).encode(), {"Authorization": token} if token else {}
            )
            with urlopen(request, timeout=PATIENCE_SECONDS) as response:
                return json.load(response)

        token = post("auth/authenticate", {"name": "root", "password": "secret"})["token"]
        post("kv/put", {"key": "aw=="}, token)

        rebuild(member)

        with pytest.raises(HTTPError, match="401") as refused:
            post("kv/put", {"key": "aw=="}, token)
        refused.value.close()
        check_same_keys(cluster, 1)


@pytest.mark.parametrize("flag", ["--force-new-cluster", GATE_OFF])
def test_a_store_can_be_accepted_while_self_repair_is_off(tmp_path, flag):
    with start_cluster(tmp_path, 1) as cluster:
        [member] = cluster.members
        put_keys(cluster, member, "key")
        rebuild(member)
        member.restart(flags=[flag])
        check_same_keys(cluster, 25)
        assert read_metric(member, "etcdkit_self_repair_unconfirmed") and old_store_of(member).exists()

        accept_store(member)

        wait_until(lambda: not read_metric(member, "etcdkit_self_repair_unconfirmed"))
        assert not old_store_of(member).exists()
