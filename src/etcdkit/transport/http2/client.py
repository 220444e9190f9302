"""The client side of HTTP/2, in the implementation that `choice` selects. `client_interface` describes it."""

import os
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any

from etcdkit.transport.http2.choice import VARIABLE, choose_implementation

if TYPE_CHECKING:
    from etcdkit.transport.http2.client_interface import Http2Endpoint, Http2Session


def load_implementation() -> tuple[Callable[..., Http2Endpoint], Callable[[Any], Http2Session]]:
    """Return the constructors of the binding if it is installed, else those on h2. ETCDKIT_HTTP2 forces one."""
    wanted = os.environ.get(VARIABLE, "")
    if wanted not in ("", "nghttp2", "h2"):
        raise ValueError(f"{VARIABLE} must be nghttp2 or h2, not {wanted!r}")
    if choose_implementation() == "nghttp2":
        from etcdkit.transport.http2 import _nghttp2

        return partial(_nghttp2.Endpoint, server=False), _nghttp2.Session
    from etcdkit.transport.http2.pure import endpoint, session

    return endpoint.PureEndpoint, session.PureSession
