"""Ends open connections whose certificate was revoked, or whose CA was removed, after their handshake.

It looks at the files every few seconds, and only while it has connections.

Rules
  * A file that cannot be read ends no connection: one bad file on all members would otherwise stop the cluster.
  * A CA must be absent at two reviews in a row, because a bundle may be written one certificate after the other.
  * Only a CRL ends a connection between members. So a mistake in the change of their CA cannot split the cluster.
  * Expiry ends no connection: nobody has decided that its client must lose access.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from etcdkit.base.log import log_warn
from etcdkit.transport.tls.connection import TlsConnection
from etcdkit.transport.tls.credentials import Credentials
from etcdkit.transport.tls.errors import TlsRefused

# The manual promises ten seconds. The rest is for the second review, and for reading a large list.
REVIEW_SECONDS: Final = 3.0

# Raises TlsRefused if the certificates of one connection are in the list, as it was last read.
type Check = Callable[[], None]


class _Open:
    """What the reviews know of one connection."""

    __slots__ = ("check_revoked", "verified", "was_untrusted")

    def __init__(self, check_revoked: Check | None, verified: frozenset[bytes]) -> None:
        self.check_revoked = check_revoked
        self.verified = verified
        self.was_untrusted = False  # At the last review.

    def review(self, trusted: frozenset[bytes] | None) -> None:
        """Raise TlsRefused if the connection must end."""
        if self.check_revoked is not None:
            self.check_revoked()
        is_untrusted = trusted is not None and bool(self.verified) and trusted.isdisjoint(self.verified)
        if is_untrusted and self.was_untrusted:
            raise TlsRefused("tls: the CA of its certificate was removed from the trusted CA file")
        self.was_untrusted = is_untrusted


class OpenConnections:
    """Those of one listener, or of one client."""

    def __init__(self, credentials: Credentials, loop: asyncio.AbstractEventLoop) -> None:
        self._credentials = credentials
        self._loop = loop
        self._open: dict[TlsConnection, _Open] = {}  # Invariant: not empty <=> a review is scheduled.

    def add(self, connection: TlsConnection, check: Check | None, verified: frozenset[bytes] = frozenset()) -> None:
        """With `verified`, one of these certificates must stay in the CA file; see `ClientChain`."""
        if check is None and not verified:
            return
        if not self._open:
            self._loop.call_later(REVIEW_SECONDS, self._review)
        self._open[connection] = _Open(check, verified)

    def _review(self) -> None:
        self._open = {connection: each for connection, each in self._open.items() if not connection.is_closing()}
        if not self._open:
            return
        self._loop.call_later(REVIEW_SECONDS, self._review)
        credentials = self._credentials
        if credentials.revoked is not None:
            with suppress(TlsRefused):
                credentials.revoked.refresh()
        trusted = credentials.find_trusted()
        for connection, each in list(self._open.items()):
            try:
                each.review(trusted)
            except TlsRefused as error:
                log_warn(
                    credentials.log, "closed a connection", remote_addr=connection.remote_address, error=str(error)
                )
                connection.abort()
