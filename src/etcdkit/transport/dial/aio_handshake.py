"""The client's TLS handshake in an event loop. The rules are those of `handshake`."""

import asyncio
import ssl
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from etcdkit.transport.dial.chains import verify_error
from etcdkit.transport.dial.context import contexts_to_try
from etcdkit.transport.dial.handshake import check_server, configured, is_wrong_issuer
from etcdkit.transport.dial.standard_context import StandardContext


async def handshake[ProtocolT: asyncio.Protocol](
    connect: Callable[..., Awaitable[object]],
    factory: Callable[[], ProtocolT],
    context: ssl.SSLContext,
    name: str,
    alpn: Sequence[str] = (),
    *,
    alerts: bool = False,
) -> ProtocolT:
    """Return the protocol of `factory`, connected to a server with a valid certificate for `name`. Raise OSError.

    `connect` is called like `loop.create_connection`, but without an address. For `alerts`, see `configured`.
    """

    async def attempt(candidate: ssl.SSLContext) -> ProtocolT:
        deferred = _DeferredContext(ssl.PROTOCOL_TLS_CLIENT)
        deferred.context, deferred.alpn, deferred.alerts = candidate, alpn, alerts
        gate = _Gate(candidate, factory)
        await connect(lambda: gate, ssl=deferred, server_hostname=name)
        if gate.protocol is None:
            raise gate.error
        return gate.protocol

    *others, last = contexts_to_try(context)
    for candidate in others:
        try:
            return await attempt(candidate)
        except ssl.SSLError as error:
            if not is_wrong_issuer(error):
                raise
    return await attempt(last)


class _DeferredContext(StandardContext):
    """Configures the real context when the loop wraps the connection: until then, other connections may change it."""

    context: ssl.SSLContext
    alpn: Sequence[str]
    alerts: bool

    def wrap_bio(self, *arguments: Any, **options: Any) -> ssl.SSLObject:
        with configured(self.context, self.alpn, alerts=self.alerts):
            return self.context.wrap_bio(*arguments, **options)


class _Gate[ProtocolT: asyncio.Protocol](asyncio.Protocol):
    """Makes the caller's protocol only after the checks, so that it exchanges no data with a refused server."""

    def __init__(self, context: ssl.SSLContext, factory: Callable[[], ProtocolT]) -> None:
        self._context = context
        self._factory = factory
        self.protocol: ProtocolT | None = None
        self.error: Exception = verify_error("the certificate was not checked")

    def connection_made(self, transport: Any) -> None:
        try:
            check_server(self._context, transport.get_extra_info("ssl_object"))
            self.protocol = self._factory()
        except Exception as error:
            self.error = error
            transport.abort()
        else:
            transport.set_protocol(self.protocol)
            self.protocol.connection_made(transport)
