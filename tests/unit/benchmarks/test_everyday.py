"""The everyday load in its quick form, and whether its client notices an update that did not happen."""

import pytest

from benchmarks import catalogue, everyday
from benchmarks.member import Contender, running_member
from benchmarks.process import BenchError
from benchmarks.runner import run_all
from benchmarks.scenario import Workbench, asking, revision_of
from benchmarks.secured import with_client_certificates
from etcdkit.pb import rpc_pb2 as pb
from tests.clients.machine import go_etcd


@pytest.fixture(scope="module")
def bench(tmp_path_factory):
    go_etcd("3.7.4")
    return Workbench(tmp_path_factory.mktemp("everyday"), quick=True)


def test_one_round_measures_both_clusters(bench):
    run = run_all(bench, catalogue.select(["everyday"]), 1)

    assert [result.failure for result in run.results] == [None] * 3
    assert all(result.ratio > 0 for result in run.results)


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
