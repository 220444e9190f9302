"""The client of `etcdctl dashboard`, beside the real etcd. The page itself: tests/e2e/dashboard/test_dashboard.py."""

import asyncio
from contextlib import aclosing
from pathlib import Path
from urllib.request import Request, urlopen

import pytest

from etcdkit.api.dashboard.fields import Fields
from etcdkit.api.dashboard.members import list_members, overview
from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.dashboard.forwarder import Forwarder
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import ROOT, flags_of
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from tests.support.harness import start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.medium


def test_members_are_reached_at_the_given_endpoints(tmp_path: Path) -> None:
    """What a member advertises may lead nowhere from here, as behind a forwarded port."""

    async def scenario(endpoint: str) -> None:
        forwarder = Forwarder(Session(FlagSet(flags_of([ROOT])).parse([f"--endpoints={endpoint}"]), {}))
        (member,) = await list_members(forwarder)
        assert member.clientURLs == ["http://127.0.0.1:1"] and forwarder.is_one_member
        (found,) = (await overview(forwarder, Fields({})))["members"]
        assert found["version"] == "3.5.1" and "puts" in found["numbers"]
        request = rpc.SnapshotRequest()
        async with aclosing(forwarder.stream(method.SNAPSHOT_PATH, request, member)) as messages:
            assert rpc.SnapshotResponse.FromString(await anext(messages)).blob
        with pytest.raises(EtcdError, match="has not started yet"):
            await forwarder.call(method.MAINTENANCE_STATUS, rpc.StatusRequest(), rpc.Member(ID=7))
        await forwarder.close()

    with start_etcd(
        tmp_path, binary=reference_binary("etcd"), flags=["--advertise-client-urls=http://127.0.0.1:1"]
    ) as etcd:
        asyncio.run(scenario(etcd.endpoint))


@pytest.mark.parametrize(("has_key", "expected"), [(False, False), (True, None)])
def test_a_password_alone_is_no_sign_of_v2_keys(tmp_path: Path, has_key: bool, expected: bool | None) -> None:
    async def ask(endpoint: str) -> list[bool | None]:
        session = Session(FlagSet(flags_of([ROOT])).parse([f"--endpoints={endpoint}"]), {})
        forwarder = Forwarder(session)
        try:
            return [await forwarder.has_v2_keys()]
        finally:
            await forwarder.close()

    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], flags=["--bcrypt-cost=4"]) as cluster:
        (member,) = cluster.members
        if has_key:
            urlopen(Request(f"{member.client_url}/v2/keys/old?value=1", method="PUT"), timeout=PATIENCE_SECONDS).close()
        cluster.enable_authentication("secret")
        assert wait_until(lambda: asyncio.run(ask(member.endpoint)), "an answer", ignoring=EtcdError) == [expected]
