"""The fleet's scenarios in their quick form, and whether its clients notice a lost lease."""

import pytest

from benchmarks import fleet
from benchmarks.member import Contender, running_member
from benchmarks.scenario import Workbench, asking
from benchmarks.secured import with_client_certificates
from etcdkit.pb import rpc_pb2 as pb
from tests.support.machine import go_etcd

pytestmark = pytest.mark.slow(order=5)


@pytest.fixture(scope="module")
def bench(tmp_path_factory):
    go_etcd("3.7.5")
    return Workbench(tmp_path_factory.mktemp("fleet"), quick=True)


@pytest.mark.full
def test_a_small_fleet_keeps_its_leases_through_the_restarts(bench):
    samples = fleet.FleetRestarts().measure(bench, Contender.OURS)

    assert samples.pop("fleet-lost").value == 0
    assert all(sample.value > 0 for sample in samples.values())


def test_a_lost_lease_is_counted(bench, tmp_path):
    with (
        running_member(Contender.OURS, tmp_path, with_client_certificates(tmp_path)) as member,
        fleet.ready_clients(fleet.build_client(bench), "hold", [member], 3) as count_lost,
        asking(member) as channel,
    ):
        lease = pb.LeaseLeasesResponse.FromString(channel.unary(b"/etcdserverpb.Lease/LeaseLeases", b"")).leases[0]
        channel.unary(b"/etcdserverpb.Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=lease.ID).SerializeToString())

        (cause,) = count_lost().elements()
        assert cause.startswith("lease, reported as expired")
