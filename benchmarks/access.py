"""Access of a load's calls to a member: without protection, over TLS, or with a user's token.

OPEN                      no additional flags
Access(authority=...)     https; `flags` name the certificates, the same files for both contenders
Access(token=...)         every call contains the token
"""

import ssl
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from etcdkit.client.tls import context_from_files
from etcdkit.transport.grpc.blocking import BlockingChannel
from etcdkit.transport.grpc.client_call import Metadata


@dataclass(frozen=True, slots=True, kw_only=True)
class Access:
    """The flags of the member, and what its clients need."""

    flags: tuple[str, ...] = ()
    # The CA of the server's certificate; None: no TLS.
    authority: Path | None = None
    # The client's certificate and its key, if the member asks for one.
    identity: tuple[Path, ...] = ()
    peer_scheme: str = "http"
    token: bytes = b""

    @property
    def scheme(self) -> str:
        return "http" if self.authority is None else "https"

    @property
    def tls_files(self) -> list[str]:
        """The files for `client_context`, in a form that can be passed to a load client."""
        return [] if self.authority is None else [str(path) for path in (self.authority, *self.identity)]

    def ssl_context(self) -> ssl.SSLContext | None:
        return client_context(self.tls_files)

    def channel(self, address: str) -> BlockingChannel:
        """Return a channel whose calls have access."""
        channel = _Channel(address, ssl_context=self.ssl_context())
        if self.token:
            channel.token = ((b"token", self.token),)
        return channel


OPEN: Final = Access()


def client_context(tls_files: Sequence[str]) -> ssl.SSLContext | None:
    """Return the context for a CA, which a certificate and its key may follow; None without files."""
    if not tls_files:
        return None
    authority, *identity = tls_files
    cert, key = identity or ("", "")
    return context_from_files(authority, cert, key)


class _Channel(BlockingChannel):
    """Adds the token to each call."""

    token: tuple[tuple[bytes, bytes], ...] = ()

    def unary(self, path: bytes, message: bytes, timeout: float | None = None, metadata: Metadata = ()) -> bytes:
        return super().unary(path, message, timeout, (*self.token, *metadata))
