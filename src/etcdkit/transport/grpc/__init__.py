"""gRPC over the HTTP/2 session: server, asynchronous client (`channel`), blocking client (`blocking`).

Only light modules are imported here: a command line tool that needs `blocking` must not pay for the server or asyncio.
"""

from typing import TYPE_CHECKING, Any

from etcdkit.transport.grpc.call import Call, StreamHandler

if TYPE_CHECKING:
    from etcdkit.transport.grpc.server import GrpcServer, ServerLimits
    from etcdkit.transport.http2.server import StreamMethod, UnaryMethod

__all__ = ["Call", "GrpcServer", "ServerLimits", "StreamHandler", "StreamMethod", "UnaryMethod"]


def __getattr__(name: str) -> Any:
    if name in ("GrpcServer", "ServerLimits", "StreamMethod", "UnaryMethod"):
        from etcdkit.transport.grpc import server

        return getattr(server, name)
    raise AttributeError(name)
