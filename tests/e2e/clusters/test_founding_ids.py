"""Each founding has a cluster ID of its own, and deployers' orders of steps form one cluster."""

import shutil
import socket
from functools import partial
from urllib.parse import urlsplit
from urllib.request import urlopen

import pytest

from etcdkit.base.errors import EtcdError
from tests.support.faults.repairs import check_same_keys, put_keys, read_keys, start_cluster, start_until
from tests.support.founding import EXISTING, has_log, id_of_flags, plan, read_cluster_id
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)

OURS, UPSTREAM = ours_binary("etcd"), reference_binary("etcd")
MAJORITY = "--found-with-majority"


def test_volumes_that_return_do_not_mix_with_the_cluster_that_was_founded_without_them(tmp_path):
    with start_cluster(tmp_path) as cluster:
        first, second, third = cluster.members
        put_keys(cluster, first, "old", 2)
        old_id, old_keys = read_cluster_id(cluster), read_keys(cluster, first)
        for member in cluster.members:
            member.kill()
            member.data_dir.rename(tmp_path / f"volume-{member.name}")
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_until_healthy()
        put_keys(cluster, first, "new", 3)
        assert len({old_id, read_cluster_id(cluster), id_of_flags(cluster)}) == 3

        def mount(member):
            member.kill()
            shutil.rmtree(member.data_dir)
            (tmp_path / f"volume-{member.name}").rename(member.data_dir)
            member.start(wait=False)

        mount(first)
        wait_until(lambda: first.count("choose the data to keep"), first.running.log_tail)
        assert len(read_keys(cluster, second)) == 3
        mount(second)
        assert read_keys(cluster, first) == old_keys
        with cluster.client(third, timeout=1) as client, pytest.raises(EtcdError):
            client.kv.get(b"new")
        mount(third)
        assert read_keys(cluster, third) == old_keys


def test_the_first_member_of_a_grown_cluster_stops_also_with_a_drawn_id(tmp_path):
    with plan(tmp_path, OURS) as cluster:
        [first] = cluster.members
        first.peer_url = first.peer_url.replace("127.0.0.1", "0.0.0.0")  # it leads here, but is not loopback
        first.initial_cluster = cluster.list_peers()
        first.restart(flags=[f"--initial-advertise-peer-urls={first.peer_url}", "--strict-reconfig-check=false"])
        assert read_cluster_id(cluster) != id_of_flags(cluster)
        for _ in range(2):
            cluster.add_member(binary=OURS, flags=["--strict-reconfig-check=false"])
        first.kill()
        shutil.rmtree(first.data_dir)

        first.start(wait=False)

        assert first.running.process.wait(PATIENCE_SECONDS) == 1
        assert first.count("has a quorum, and calls it as a member")


def test_a_single_member_on_loopback_has_the_id_of_its_flags(tmp_path):
    with start_cluster(tmp_path, 1) as cluster:
        assert read_cluster_id(cluster) == id_of_flags(cluster)


@pytest.mark.parametrize("second", [OURS, UPSTREAM], ids=["ours", "upstream"])
def test_two_new_members_and_an_existing_one_form_a_cluster(tmp_path, second):
    with plan(tmp_path, OURS, OURS, second) as cluster:
        first, joiner, last = cluster.members
        start_until(first, "no answer from")
        joiner.flags = [EXISTING]
        start_until(joiner, "m0 cannot bootstrap it yet")

        last.start(wait=False)

        joiner.wait_until_healthy()
        put_keys(cluster, first, "key", 1)
        check_same_keys(cluster, 1)
        assert (read_cluster_id(cluster) == id_of_flags(cluster)) == (second == UPSTREAM)


def test_one_new_member_waits_beside_two_existing_ones_until_the_advice_is_followed(tmp_path):
    with plan(tmp_path, OURS, OURS, OURS) as cluster:
        first, *joiners = cluster.members
        start_until(first, "no answer from")
        for member in joiners:
            member.restart(flags=[EXISTING], wait=False)
        wait_until(lambda: first.count("m1 has the state `existing`, or --auto-join; m2 has"), first.running.log_tail)
        assert not any(map(has_log, cluster.members))

        joiners[0].restart(flags=[], wait=False)

        joiners[1].wait_until_healthy()


@pytest.mark.parametrize("late", [OURS, UPSTREAM], ids=["ours", "upstream"])
def test_a_majority_founds_as_advised_and_the_last_host_follows(tmp_path, late):
    with plan(tmp_path, OURS, OURS, late) as cluster:
        *early, last = cluster.members
        for member in early:
            start_until(member, MAJORITY)

        for member in early:
            member.restart(flags=[MAJORITY], wait=False)
        put_keys(cluster, early[0], "key", 1)
        last.start()

        check_same_keys(cluster, 1)
        assert read_cluster_id(cluster) == id_of_flags(cluster)


def accepts_tcp(member):
    socket.create_connection(("127.0.0.1", urlsplit(member.client_url).port)).close()
    return True


def is_alive(member):
    with urlopen(f"{member.client_url}/health?serializable=true", timeout=PATIENCE_SECONDS) as response:
        return response.status == 200


@pytest.mark.parametrize("probe", [accepts_tcp, is_alive])
def test_an_ordered_start_goes_on_while_the_first_members_wait(tmp_path, probe):
    """A StatefulSet starts each pod once the one before is ready."""
    with plan(tmp_path, OURS, OURS, UPSTREAM) as cluster:
        for member in cluster.members:
            member.start(wait=False)
            wait_until(partial(probe, member), member.running.log_tail, ignoring=OSError)

        put_keys(cluster, cluster.members[0], "key", 1)
        check_same_keys(cluster, 1)
