"""The origin of a gateway request: its address, its deadline, and the headers that become metadata of the call.

Authorization: <token>         authorization   (without the word Bearer)
Grpc-Metadata-<Name>: <value>  <name>
Grpc-Timeout: 5S               the deadline
"""

import re
from collections.abc import Iterable
from typing import Final

from etcdkit.api.v3.local import WebOrigin
from etcdkit.base.errors import INVALID_ARGUMENT, EtcdError

METADATA_PREFIX: Final = b"grpc-metadata-"
BEARER: Final = b"Bearer "
_TIMEOUT = re.compile(rb"([0-9]{1,18})([HMSmun])")
_UNIT_SECONDS: Final = {b"H": 3600.0, b"M": 60.0, b"S": 1.0, b"m": 1e-3, b"u": 1e-6, b"n": 1e-9}


class HttpOrigin(WebOrigin):
    """Implements `api.v3.local.Origin`."""

    def __init__(self, headers: Iterable[tuple[bytes, bytes]], peer: str, common_name: str | None = None) -> None:
        super().__init__("gateway", peer, common_name)
        self._metadata: dict[bytes, bytes] = {}
        self._timeout: bytes | None = None
        for name, value in headers:
            if name == b"authorization":
                self._metadata.setdefault(name, value.removeprefix(BEARER))
            elif name == b"grpc-timeout":
                self._timeout = value
            elif name.startswith(METADATA_PREFIX):
                self._metadata.setdefault(name[len(METADATA_PREFIX) :], value)

    def metadata(self, name: bytes) -> bytes | None:
        return self._metadata.get(name)

    def timeout_seconds(self) -> float | None:
        """Return the client's timeout, or None if it has none. Raise EtcdError."""
        if not self._timeout:
            return None
        match = _TIMEOUT.fullmatch(self._timeout)
        if match is None:
            shown = self._timeout.decode("utf-8", "replace")
            raise EtcdError(f"invalid grpc-timeout: {shown}", INVALID_ARGUMENT)
        return int(match[1]) * _UNIT_SECONDS[match[2]]
