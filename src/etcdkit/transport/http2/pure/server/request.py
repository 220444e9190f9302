"""The header fields of a request. The rules are Go's: see the top of `fields.pxi`. h2 checks `content-length`."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

type Fields = list[tuple[bytes, bytes]]

GRPC: Final = b"application/grpc"
# RFC 9113 adds this to the size of each field.
FIELD_OVERHEAD_BYTES: Final = 32
_NAME: Final = re.compile(rb"[a-z0-9!#$%&'*+.^_`|~-]+")
_CONTROL: Final = re.compile(rb"[\x00-\x08\x0a-\x1f\x7f]")
_GRPC_TYPE: Final = re.compile(rb"application/grpc(?:[+;](.*))?")
_TIMEOUT: Final = re.compile(rb"([0-9]{1,8})([HMSmun])")
_UNIT_SECONDS: Final = {b"H": 3600.0, b"M": 60.0, b"S": 1.0, b"m": 1e-3, b"u": 1e-6, b"n": 1e-9}
_COLON_NAMES: Final = (b":method", b":scheme", b":path", b":authority")
_OF_CONNECTION: Final = (b"keep-alive", b"upgrade", b"proxy-connection", b"transfer-encoding")
_NOT_METADATA: Final = (b":scheme", b":path", b"te", b"grpc-timeout", b"grpc-encoding")


@dataclass(frozen=True, slots=True)
class RequestFields:
    path: bytes
    metadata: Fields
    size_bytes: int
    content_type: bytes | None = None  # of the response; None: the request is not gRPC
    encoding: bytes | None = None  # None: identity
    timeout_seconds: float | None = None


def read_request(fields: Fields, *, is_bridged: bool) -> RequestFields | None:
    """Return None if the request is malformed. Only a session with a bridge accepts requests that are not gRPC."""
    if not _are_allowed(fields, is_bridged):
        return None
    named = dict(fields)
    path = named.get(b":path")
    size = sum(len(name) + len(value) + FIELD_OVERHEAD_BYTES for name, value in fields)
    metadata = [field for field in fields if field[0] not in _NOT_METADATA and (is_bridged or field[0] != b":method")]
    grpc_type = _GRPC_TYPE.fullmatch(named.get(b"content-type", b""))
    if path is None or b":method" not in named:
        return None
    if grpc_type is None:
        is_complete = b":scheme" in named and (path.startswith(b"/") or path == b"*")
        return RequestFields(path, metadata, size) if is_bridged and is_complete else None
    timeout = _TIMEOUT.fullmatch(named.get(b"grpc-timeout", b""))
    if named[b":method"] != b"POST" or (timeout is None and b"grpc-timeout" in named):
        return None
    encoding = named.get(b"grpc-encoding")
    return RequestFields(
        path,
        [field for field in metadata if field[0] != b"content-type"],
        size,
        content_type=GRPC + b"+" + grpc_type[1] if grpc_type[1] else GRPC,
        encoding=None if encoding == b"identity" else encoding,
        timeout_seconds=int(timeout[1]) * _UNIT_SECONDS[timeout[2]] if timeout else None,
    )


def are_valid_trailers(fields: Iterable[tuple[bytes, bytes]]) -> bool:
    return all(_NAME.fullmatch(name) and not _CONTROL.search(value) for name, value in fields)


def _are_allowed(fields: Fields, is_bridged: bool) -> bool:
    seen: set[bytes] = set()
    has_regular = False
    for name, value in fields:
        if name in _COLON_NAMES:
            if has_regular or name in seen:
                return False
        elif not _NAME.fullmatch(name) or name == b"connection" or (name == b"host" and name in seen):
            return False
        else:
            has_regular = True
        if _CONTROL.search(value) or (is_bridged and not _is_allowed_by_net_http(name, value, name in seen)):
            return False
        seen.add(name)
    return True


def _is_allowed_by_net_http(name: bytes, value: bytes, is_repeated: bool) -> bool:
    if name == b"te":
        return value in (b"", b"trailers")
    if name == b":scheme":
        return value in (b"http", b"https")
    if name == b"content-length":
        return value.isdigit() and not is_repeated
    return name not in _OF_CONNECTION
