"""Interceptor for the metadata `client-api-version`: refuses a call if it is not UTF-8, as etcd does from 3.6 on."""

from collections.abc import Callable, Iterable
from typing import Any

from etcdkit.base.errors import InvalidClientAPIVersion
from etcdkit.transport.grpc.call import Call
from etcdkit.transport.http2.server import StreamMethod, UnaryMethod


def check_client_versions(methods: Iterable[UnaryMethod | StreamMethod]) -> None:
    """Put the check in front of the handlers of `methods`."""
    for method in methods:
        method.handler = _guard(method.handler, is_stream=isinstance(method, StreamMethod))


def _guard(handler: Callable[[Call], Any], *, is_stream: bool) -> Callable[[Call], Any]:
    def handle(call: Call) -> Any:
        version = call.metadata(b"client-api-version")
        if version is None or _is_utf8(version):
            return handler(call)
        if is_stream:
            raise InvalidClientAPIVersion
        call.fail(InvalidClientAPIVersion.code, InvalidClientAPIVersion.text)
        return None

    return handle


def _is_utf8(text: bytes) -> bool:
    try:
        text.decode()
    except UnicodeDecodeError:
        return False
    return True
