"""The lease routes of the peer port: the leader answers lease requests that followers forward.

    POST /leases            LeaseKeepAliveRequest  ->  LeaseKeepAliveResponse: the lease was renewed
    POST /leases/internal   LeaseInternalRequest   ->  LeaseInternalResponse: the remaining time of the lease
    POST /leases/batch      many renewals, from etcdkit members: see `server.leases.batch_format`
    404 unknown lease    408 this member has not applied enough yet    400 not the leader, or an invalid request

A 3.5 follower answers /leases/internal itself, with a remaining time that is wrong. This server answers that it is not
the leader, and the other member continues to look for the leader.

Upstream: lease/leasehttp.
"""

import struct
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Protocol

from google.protobuf.message import DecodeError
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route
from starlette.types import Receive, Scope, Send

from etcdkit.api.ops.app import ANY_METHOD
from etcdkit.api.ops.bodies import read_body
from etcdkit.api.ops.responses import METHOD_NOT_ALLOWED_TEXT, error_response
from etcdkit.base.errors import EtcdError, LeaseNotFound, TimeoutWaitAppliedIndex
from etcdkit.pb import lease_pb2, rpc_pb2
from etcdkit.server.leases.batch_format import LEASES_BATCH_PATH, decode_numbers, encode_numbers

READING_FAILED_TEXT: Final = "error reading body"
MALFORMED_TEXT: Final = "error unmarshalling request"
NOT_FOUND_TEXT: Final = "lease not found"
LAGGING_TEXT: Final = "waiting for node to catch up its applied index has timed out"


class LeaderLeases(Protocol):
    """The leases of the leader: `server.leases.primary`."""

    async def renew(self, lease_id: int) -> int: ...

    async def renew_batch(self, lease_ids: Sequence[int]) -> list[int]: ...

    async def time_to_live(self, request: rpc_pb2.LeaseTimeToLiveRequest) -> rpc_pb2.LeaseTimeToLiveResponse: ...


def lease_routes(leases: LeaderLeases) -> list[BaseRoute]:
    async def renew(body: bytes) -> bytes:
        lease_id = rpc_pb2.LeaseKeepAliveRequest.FromString(body).ID
        return rpc_pb2.LeaseKeepAliveResponse(ID=lease_id, TTL=await leases.renew(lease_id)).SerializeToString()

    async def renew_batch(body: bytes) -> bytes:
        lease_ids = decode_numbers(body)
        return body + encode_numbers(await leases.renew_batch(lease_ids))

    async def time_to_live(body: bytes) -> bytes:
        request = lease_pb2.LeaseInternalRequest.FromString(body)
        if not request.HasField("LeaseTimeToLiveRequest"):
            raise DecodeError  # a 3.5 member closes the connection
        response = await leases.time_to_live(request.LeaseTimeToLiveRequest)
        response.header.SetInParent()  # an empty header, as upstream sends it
        return lease_pb2.LeaseInternalResponse(LeaseTimeToLiveResponse=response).SerializeToString()

    return [
        Route(LEASES_BATCH_PATH, _Endpoint(renew_batch), methods=ANY_METHOD),
        Route("/leases", _Endpoint(renew), methods=ANY_METHOD),
        Route("/leases/internal", _Endpoint(time_to_live), methods=ANY_METHOD),
    ]


class _Endpoint:
    """An ASGI application, because Starlette's wrapper of a function costs more than a renewal."""

    def __init__(self, answer: Callable[[bytes], Awaitable[bytes]]) -> None:
        self._answer = answer

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        response = await self._handle(Request(scope, receive))
        await response(scope, receive, send)

    async def _handle(self, request: Request) -> Response:
        if request.method != "POST":
            return error_response(METHOD_NOT_ALLOWED_TEXT, 405)  # without an Allow header, unlike the other endpoints
        body = await read_body(request)
        if body is None:
            return error_response(READING_FAILED_TEXT, 400)
        try:
            response = await self._answer(body)
        except DecodeError, struct.error:
            return error_response(MALFORMED_TEXT, 400)
        except LeaseNotFound:
            return error_response(NOT_FOUND_TEXT, 404)
        except TimeoutWaitAppliedIndex:
            return error_response(LAGGING_TEXT, 408)
        except EtcdError as error:
            return error_response(error.text, 400)
        return Response(response, headers={"Content-Type": "application/protobuf"})
