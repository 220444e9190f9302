"""The response to a v2 request as a value, shared by both HTTP paths of this API."""

from collections.abc import Iterator

from etcdkit.api.ops.responses import METHOD_NOT_ALLOWED_TEXT
from etcdkit.state.v2store.codec import encode_string

JSON_FIELD = b"Content-Type: application/json\r\n"
UNAUTHORIZED_TEXT = "Insufficient credentials"


class HttpResponse:
    """A response. `fields` are complete header lines, without Date and Content-Length."""

    __slots__ = ("status", "fields", "body", "pieces", "size")

    def __init__(self, status: int, fields: bytes, body: bytes = b"") -> None:
        self.status = status
        self.fields = fields
        self.body = body
        self.pieces: Iterator[bytes] | None = None  # instead of `body`, for a large list
        self.size = len(body)  # of a large list, an estimate


class Refusal(Exception):
    """The request is refused; `response` is the answer."""

    def __init__(self, response: HttpResponse) -> None:
        super().__init__(response.status)
        self.response = response


def json_line_response(status: int, text: str) -> HttpResponse:
    return HttpResponse(status, JSON_FIELD, text.encode() + b"\n")


def message_response(status: int, message: str) -> HttpResponse:
    """Return an error in the form that all paths except /v2/keys use. Upstream: httptypes.HTTPError."""
    return HttpResponse(status, JSON_FIELD, f'{{"message":{encode_string(message)}}}'.encode())


def method_refusal(allowed: str = "") -> HttpResponse:
    """Return 405, with an Allow header if etcd sends one."""
    response = text_refusal(405, METHOD_NOT_ALLOWED_TEXT)
    if allowed:
        response.fields += f"Allow: {allowed}\r\n".encode()
    return response


def text_refusal(status: int, text: str) -> HttpResponse:
    """Return an error as Go's http.Error sends it."""
    fields = b"Content-Type: text/plain; charset=utf-8\r\nX-Content-Type-Options: nosniff\r\n"
    return HttpResponse(status, fields, text.encode() + b"\n")
