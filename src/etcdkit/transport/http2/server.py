"""The server side of HTTP/2, in the implementation that this process uses. `_nghttp2.pyi` describes the interface.

The choice is made once, because the methods of one implementation do not work with the sessions of the other.
"""

from functools import partial
from typing import TYPE_CHECKING, Final

from etcdkit.transport.http2.choice import choose_implementation

__all__ = ["IMPLEMENTATION", "Method", "Session", "Stream", "StreamMethod", "UnaryMethod", "make_endpoint"]

IMPLEMENTATION: Final = choose_implementation()

if TYPE_CHECKING or IMPLEMENTATION == "nghttp2":
    from etcdkit.transport.http2._nghttp2 import Endpoint, Method, Session, Stream, StreamMethod, UnaryMethod

    make_endpoint = partial(Endpoint, server=True)
else:
    from etcdkit.transport.http2.pure.server.endpoint import ServerEndpoint as make_endpoint
    from etcdkit.transport.http2.pure.server.methods import PureMethod as Method
    from etcdkit.transport.http2.pure.server.methods import PureStreamMethod as StreamMethod
    from etcdkit.transport.http2.pure.server.methods import PureUnaryMethod as UnaryMethod
    from etcdkit.transport.http2.pure.server.session import ServerSession as Session
    from etcdkit.transport.http2.pure.server.stream import ServerStream as Stream
