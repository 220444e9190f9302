"""Ends open connections whose certificate was revoked after their handshake.

It looks at the list every few seconds, and only while it has connections. A list that cannot be read ends none: one bad
file on all members would otherwise stop the cluster.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from etcdkit.base.log import log_warn
from etcdkit.transport.tls.connection import TlsConnection
from etcdkit.transport.tls.errors import TlsRefused
from etcdkit.transport.tls.revocation import RevocationList

# The manual promises ten seconds. The rest is for reading a large list.
REVIEW_SECONDS: Final = 3.0

# Raises TlsRefused if the certificates of one connection are in the list, as it was last read.
Check = Callable[[], None]


class OpenConnections:
    """Those of one listener, or of one client."""

    def __init__(self, revoked: RevocationList, loop: asyncio.AbstractEventLoop) -> None:
        self._revoked = revoked
        self._loop = loop
        self._checks: dict[TlsConnection, Check] = {}  # Invariant: not empty <=> a review is scheduled.

    def add(self, connection: TlsConnection, check: Check) -> None:
        if not self._checks:
            self._loop.call_later(REVIEW_SECONDS, self._review)
        self._checks[connection] = check

    def _review(self) -> None:
        self._checks = {each: check for each, check in self._checks.items() if not each.is_closing()}
        if not self._checks:
            return
        self._loop.call_later(REVIEW_SECONDS, self._review)
        with suppress(TlsRefused):
            self._revoked.refresh()
        for connection, check in list(self._checks.items()):
            try:
                check()
            except TlsRefused as error:
                log_warn(
                    self._revoked.log, "closed a connection", remote_addr=connection.remote_address, error=str(error)
                )
                connection.abort()
