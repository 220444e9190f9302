"""The everyday load in its quick form, and whether its client notices an update that did not happen."""

import os
from contextlib import contextmanager

import pytest

from benchmarks import catalogue, everyday
from benchmarks.cluster import Cluster
from benchmarks.member import Contender, running_member
from benchmarks.process import BenchError
from benchmarks.runner import run_all
from benchmarks.scenario import Workbench, asking, revision_of
from benchmarks.secured import with_client_certificates
from etcdkit.pb import rpc_pb2 as pb
from tests.support.machine import go_etcd

pytestmark = pytest.mark.slow(order=5)


@pytest.fixture(scope="module")
def bench(tmp_path_factory):
    go_etcd("3.7.5")
    return Workbench(tmp_path_factory.mktemp("everyday"), quick=True)


@pytest.mark.full
def test_one_round_measures_both_clusters(bench):
    run = run_all(bench, catalogue.select(["everyday"]), 1)

    assert [result.failure for result in run.results] == [None] * 6
    assert all(result.ratio > 0 for result in run.results)


@pytest.mark.parametrize("is_pinned", [False, True])
def test_a_turn_has_its_cores_and_pays_for_late_commits(bench, monkeypatch, is_pinned):
    """Each update costs 1 ms, but only when the next one arrives, or after the turn."""
    cores, sent = len(os.sched_getaffinity(0)), []

    def update(count, seconds):
        sent.append(count)
        return [0.001]

    @contextmanager
    def updating(client, members, log_path):
        assert {len(os.sched_getaffinity(member.pid)) for member in members} == {1 if is_pinned else cores}
        yield update

    monkeypatch.setattr(everyday, "updating", updating)
    monkeypatch.setattr(Cluster, "cpu_seconds", lambda _: max(sum(sent) - 1, 0) / 1000)
    with everyday.Everyday(is_pinned=is_pinned).prepare(bench, Contender.ETCD) as take_turn:
        sent.clear()
        assert take_turn()["everyday-cpu"].value == pytest.approx(1)


def test_each_update_is_a_write_or_ends_the_measurement(bench, tmp_path):
    with (
        running_member(Contender.ETCD, tmp_path, with_client_certificates(tmp_path)) as member,
        everyday.updating(everyday.build_client(bench), [member], tmp_path / "client.log") as update,
        asking(member) as channel,
    ):
        assert len(update(50, 0)) == 50
        assert revision_of(member) == 51

        everything = pb.DeleteRangeRequest(key=b"\0", range_end=b"\0")
        channel.unary(b"/etcdserverpb.KV/DeleteRange", everything.SerializeToString())
        with pytest.raises(BenchError, match=r"changed by someone else|does not show the update"):
            update(50, 0)
