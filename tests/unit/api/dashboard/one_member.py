"""A member in the test's process, with the calls that its dashboard makes."""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.api.dashboard.member_calls import MemberCalls, PeerChannels
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.member_identity import MemberIdentity
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import run
from tests.support.server.running_server import running_server


def fields(**given: Any) -> Fields:
    """Return the fields of a request; bytes become base64."""
    return Fields({name: encode(value) if isinstance(value, bytes) else value for name, value in given.items()})


def with_member(folder: Path, scenario: Callable[[MemberCalls], Awaitable[None]], *keys: bytes) -> None:
    """Run a scenario on a new member that has these keys; the value of each is its name."""

    async def read_metrics(member: rpc.Member) -> str:
        return "etcd_mvcc_put_total 7\n"

    def no_tls() -> Any:
        raise AssertionError("a member alone connects to nobody")

    async def running() -> None:
        async with running_server(folder, bcrypt_cost=4) as (server, api):
            for key in keys:
                await server.service.call(kinds.PUT, rpc.PutRequest(key=key, value=key))
            peers = PeerChannels(no_tls, no_tls)
            identity = MemberIdentity(cluster_id=server.cluster_id, member_id=server.member_id)
            await scenario(
                MemberCalls(
                    api.local, identity, peers, read_metrics, has_v2_keys=False, token="", address="127.0.0.1:1"
                )
            )
            peers.close()

    run(running())
