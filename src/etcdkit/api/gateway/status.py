"""Errors as grpc-gateway sends them, v1 or v2: the gRPC status becomes an HTTP status and a JSON body."""

from http import HTTPStatus
from typing import Final

from etcdkit.api.gateway.go_json import write_text
from etcdkit.base import errors
from etcdkit.base.errors import EtcdError

_HTTP: Final = {
    errors.OK: 200,
    errors.CANCELED: 408,
    errors.UNKNOWN: 500,
    errors.INVALID_ARGUMENT: 400,
    errors.DEADLINE_EXCEEDED: 504,
    errors.NOT_FOUND: 404,
    6: 409,  # AlreadyExists
    errors.PERMISSION_DENIED: 403,
    errors.RESOURCE_EXHAUSTED: 429,
    errors.FAILED_PRECONDITION: 400,
    errors.ABORTED: 409,
    errors.OUT_OF_RANGE: 400,
    errors.UNIMPLEMENTED: 501,
    errors.INTERNAL: 500,
    errors.UNAVAILABLE: 503,
    errors.DATA_LOSS: 500,
    errors.UNAUTHENTICATED: 401,
}
_HTTP_V2: Final = {**_HTTP, errors.CANCELED: 499}


def http_status(code: int, *, is_v2: bool = False) -> int:
    return (_HTTP_V2 if is_v2 else _HTTP).get(code, 500)


def error_body(error: EtcdError, *, is_v2: bool = False) -> bytes:
    """Return the body of an error response."""
    text = write_text(error.text)
    if not error.text:
        return f'{{"code":{error.code}}}'.encode()
    repeated = "" if is_v2 else f'"error":{text},'
    return f'{{{repeated}"code":{error.code},"message":{text}}}'.encode()


def stream_error_body(error: EtcdError, *, is_v2: bool = False) -> bytes:
    """Return the last line of a stream that ended with an error."""
    if is_v2:
        return b'{"error":' + error_body(error, is_v2=True) + b"}\n"
    status = http_status(error.code)
    name = "Request Timeout" if status == 408 else HTTPStatus(status).phrase
    message = f'"message":{write_text(error.text)},' if error.text else ""
    fields = f'"grpc_code":{error.code},"http_code":{status},{message}"http_status":{write_text(name)}'
    return f'{{"error":{{{fields}}}}}'.encode()
