"""The requests of --auto-join to client ports.

They cross the virtual network as HTTP, and enter behind the gRPC API.
"""

import json
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import JSONResponse

from etcdkit.base.errors import EtcdError
from etcdkit.server.bootstrap.join_cluster import RemoteCluster
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.server.server import Server
from etcdkit.state.members import Member
from etcdkit.transport.http1.fetch import HttpAnswer
from sim.world.http import Application

CLUSTER_PATH: Final = "/cluster"
# Shorter than a member's own limit, so that changes also take effect after their client has given up.
CALL_SECONDS_MAX: Final = 3.0


class VirtualClusterClient:
    """Implements `steps.ClusterClient`. Its requests name their `sender`, for the checks."""

    def __init__(self, ask: Callable[..., Awaitable[HttpAnswer]], sender: int) -> None:
        self._ask, self._sender = ask, sender

    async def _call(self, url: str, request: Mapping[str, object]) -> tuple[int, tuple[Member, ...]]:
        try:
            body = json.dumps({"by": self._sender, **request}).encode()
            answer = await self._ask(url + CLUSTER_PATH, timeout_seconds=CALL_SECONDS_MAX, body=body)
        except OSError as error:
            raise EtcdError(str(error) or "timeout") from None
        if answer.status != 200:
            raise EtcdError(answer.body.decode())
        number, members = json.loads(answer.body)
        return number, tuple(map(Member.from_json, members))

    async def list_members(self, url: str) -> RemoteCluster:
        cluster_id, members = await self._call(url, {})
        return RemoteCluster(cluster_id=cluster_id, members=members)

    async def add_learner(self, url: str, peer_urls: Sequence[str]) -> tuple[int, tuple[Member, ...]]:
        return await self._call(url, {"add": list(peer_urls)})

    async def remove(self, url: str, member_id: int) -> None:
        await self._call(url, {"remove": member_id})

    async def promote(self, url: str, member_id: int) -> None:
        await self._call(url, {"promote": member_id})


def with_cluster_api(others: Application, server: Server, check_removal: Callable[[int, int], None]) -> Application:
    """Serve that client, too. `check_removal` gets the sender, and the ID to remove."""

    async def administer(request: Mapping[str, Any]) -> tuple[int, Sequence[Member]]:
        """Do what api.v3.cluster does."""
        changes = server.cluster.reconfiguration
        if "add" in request:
            newcomer, members = await changes.add_member(request["add"], is_learner=True)
            return newcomer.id, members
        if "remove" in request:
            check_removal(request["by"], request["remove"])
            return 0, await changes.remove_member(request["remove"], recheck=always_permitted)
        if "promote" in request:
            return 0, await changes.promote_member(request["promote"], recheck=always_permitted)
        await server.service.wait_linearizable()
        return server.cluster_id, server.membership.get_members()

    async def serve(scope: Any, receive: Any, send: Any) -> None:
        if scope["path"] != CLUSTER_PATH:
            return await others(scope, receive, send)
        try:
            number, members = await administer(await Request(scope, receive).json())
            response = JSONResponse([number, [member.to_json() for member in members]])
        except EtcdError as error:
            response = JSONResponse(error.text, 500)
        await response(scope, receive, send)

    return serve
