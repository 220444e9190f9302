"""The gRPC server of a peer port that does not serve the client API; see `peer_access`."""

import asyncio
from typing import Final, NoReturn

from etcdkit.api.dashboard.member_route import STATUS_ONLY
from etcdkit.base.errors import PERMISSION_DENIED, UNAVAILABLE, EtcdError
from etcdkit.embed.grpc_methods import Methods
from etcdkit.pb.rpc_table import RPC_BY_NAME
from etcdkit.transport.grpc.call import Call
from etcdkit.transport.grpc.server import GrpcServer, ServerLimits
from etcdkit.transport.http2.server import StreamMethod, UnaryMethod

REFUSAL_TEXT: Final = "etcdserver: this peer port does not serve clients; use a client URL"
# Only Status requests are read, and those are empty.
MESSAGE_BYTES_MAX: Final = 1024


def build_refusing_server(methods: Methods, loop: asyncio.AbstractEventLoop, *, is_closed: bool) -> GrpcServer:
    """Return the gRPC server of the peer ports that do not serve `methods`.

    A dashboard's overview still gets the member's status, because it may be unable to use the client port. A port
    that `is_closed` does not give that either.
    """
    status_path = RPC_BY_NAME["Maintenance/Status"].path

    def report_status(call: Call) -> None:
        if is_closed or call.metadata(STATUS_ONLY) is None:
            _send_elsewhere(call)
        methods[status_path].handler(call)

    refusing: Methods = {path: StreamMethod(_refuse) for path in methods}
    refusing[RPC_BY_NAME["Traffic/Top"].path] = StreamMethod(_send_elsewhere)
    refusing[status_path] = UnaryMethod(report_status)
    return GrpcServer(refusing, loop=loop, limits=ServerLimits(message_bytes_max=MESSAGE_BYTES_MAX))


def _refuse(call: Call) -> NoReturn:
    raise EtcdError(REFUSAL_TEXT, PERMISSION_DENIED)


def _send_elsewhere(call: Call) -> NoReturn:
    """Dashboards begin with Status or Top. This status code makes them try the client port."""
    raise EtcdError(REFUSAL_TEXT, UNAVAILABLE)
