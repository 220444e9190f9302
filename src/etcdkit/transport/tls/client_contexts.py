"""SSL contexts for connections to servers. They work with our TlsClient and with the event loop's own TLS.

Our clients never resume a session, so OpenSSL verifies the server's chain in each handshake.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable
from typing import Any


class _ClientSide(ssl.SSLObject):
    def do_handshake(self) -> None:
        super().do_handshake()
        assert isinstance(self.context, ClientContext) and not self.session_reused
        self.context.check_server(self)


class ClientContext(ssl.SSLContext):
    """A context whose handshakes end with `check_server`, which may raise TlsRefused."""

    sslobject_class = _ClientSide
    check_server: Callable[[ssl.SSLObject], None]


class CurrentContext(ssl.SSLContext):
    """For clients that keep their context for life: each connection is made by the context that `find` returns then.

    Settings of this object itself have no effect.
    """

    find: Callable[[], ssl.SSLContext]

    def wrap_bio(self, *arguments: Any, **options: Any) -> ssl.SSLObject:
        return self.find().wrap_bio(*arguments, **options)
