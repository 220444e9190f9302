"""Which address gets a call, when some addresses lead to other members."""

from itertools import cycle

import pytest

from etcdkit.api.dashboard.member_route import MemberAddress, MemberRoute
from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.client.rpc.method import MAINTENANCE_DEFRAGMENT
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.member_identity import MemberIdentity
from tests.support.event_loop import run

WANTED = {"cluster_id": 0xA, "member_id": 1}
OTHER = {"cluster_id": 0xA, "member_id": 2}
BACKENDS = {
    "own": [WANTED],
    "other": [OTHER],
    "balancer": [WANTED, OTHER],
    "stranger": [{"cluster_id": 0xB, "member_id": 1}],
}


def defragment(urls, defragmented):
    turns = {url: cycle(headers) for url, headers in BACKENDS.items()}

    async def send(address, target, request):
        if address.url not in turns:
            raise EtcdError(f"{address.url} refuses", UNAVAILABLE)
        if target is MAINTENANCE_DEFRAGMENT:
            defragmented.append(address.url)
            return rpc.DefragmentResponse()
        return rpc.StatusResponse(header=next(turns[address.url]))

    addresses = [MemberAddress(url, is_peer=url == "peer") for url in urls.split()]
    route = MemberRoute(MemberIdentity(**WANTED), addresses, send, {})
    run(route.call(MAINTENANCE_DEFRAGMENT, rpc.DefragmentRequest()))


def test_only_the_member_itself_gets_the_call():
    defragmented = []
    defragment("peer other stranger balancer own", defragmented)
    assert defragmented == ["own"]


@pytest.mark.parametrize(
    ("urls", "reason"),
    [("peer other down", "down refuses"), ("peer balancer", "member 2 answers"), ("stranger", "cluster b answers")],
)
def test_the_clearest_failure_is_reported(urls, reason):
    defragmented = []
    with pytest.raises(EtcdError, match=reason):
        defragment(urls, defragmented)
    assert not defragmented
