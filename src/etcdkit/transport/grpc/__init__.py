"""gRPC over the HTTP/2 session: server, asynchronous client (`channel`), blocking client (`blocking`).

Only light modules are imported here: a command line tool that needs `blocking` must not pay for the server or asyncio.
"""

__lazy_modules__ = ["etcdkit.transport.grpc.server", "etcdkit.transport.http2.server"]

from etcdkit.transport.grpc.call import Call, StreamHandler
from etcdkit.transport.grpc.server import GrpcServer, ServerLimits
from etcdkit.transport.http2.server import StreamMethod, UnaryMethod

__all__ = ["Call", "GrpcServer", "ServerLimits", "StreamHandler", "StreamMethod", "UnaryMethod"]
