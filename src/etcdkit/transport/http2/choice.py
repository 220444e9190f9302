"""The choice between the two implementations of HTTP/2, for servers and clients.

nghttp2   our compiled binding, `_nghttp2`
h2        the package `pure`, on the library h2, for installations without the binding

Neither is grpcio, which cannot serve gRPC and HTTP/1.1 on one port as etcd does, and is far slower. The binding needs a
C compiler, and we must enforce the limits that libnghttp2 lacks.

h2 lets clients, tests and embedded members run wherever Python does. A call takes several times as much CPU there. It
is a second code path, so the tests of the transport, the client's campaign and a part of tests/compat run on both.
ETCDKIT_HTTP2=h2 or nghttp2 forces one.
"""

import os
from importlib import import_module
from typing import Final

VARIABLE: Final = "ETCDKIT_HTTP2"
BINDING: Final = "etcdkit.transport.http2._nghttp2"


def choose_implementation() -> str:
    """Return "nghttp2" if the binding loads, else "h2". If ETCDKIT_HTTP2 names one, return that one, unchecked."""
    wanted = os.environ.get(VARIABLE, "")
    if wanted in ("nghttp2", "h2"):
        return wanted
    return "h2" if find_binding_fault() else "nghttp2"


def find_binding_fault() -> str:
    """Return why the binding does not load; nothing if it does."""
    try:
        import_module(BINDING)
    except ImportError as error:
        return str(error)
    return ""
