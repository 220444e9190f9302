"""The calls of a member's dashboard: in process to the member itself, over the network to the others.

    page > member a > its own handlers
                    > peer port of member b, which serves gRPC, too (Go's up to 3.5, without TLS); else its client port

The user's token goes along, and a token that one member gave out counts at all. So each member decides by the roles of
the page's user, never by the certificate with which its peer connects: a token counts more than a certificate, so there
is always one, even if it is invalid. Members without authentication ignore it.
"""

from __future__ import annotations

import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable
from functools import partial
from typing import Final
from urllib.parse import urlsplit

from google.protobuf.message import Message

from etcdkit.api.v3.local import LocalMethods, WebOrigin
from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.client.rpc.method import WATCH_PATH, Answer, Method
from etcdkit.client.rpc.patience import wait_admitted
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.transport.grpc.channel import Channel
from etcdkit.transport.tls.connection import TlsRefused

MakeContext = Callable[[], ssl.SSLContext]

CONNECT_SECONDS_MAX: Final = 2.0
# How long a call waits if the user is above the limits for one client.
LIMITED_SECONDS_MAX: Final = 10.0
NO_TOKEN: Final = b"none"


class PeerChannels:
    """One connection to each of the other members, made when it is first needed."""

    def __init__(self, tls_of_peers: MakeContext, tls_of_clients: MakeContext) -> None:
        """The arguments return the TLS settings for peer ports and for client ports."""
        self._tls_of_peers = tls_of_peers
        self._tls_of_clients = tls_of_clients
        self._channels: dict[int, Channel] = {}  # by the ids of the members

    async def connect(self, member: rpc.Member) -> Channel:
        """Return a channel to a member: at its peer port, or else at its client port. Raise EtcdError."""
        channel = self._channels.get(member.ID)
        if channel is not None:
            try:
                await channel.connect()
                return channel
            except EtcdError:
                del self._channels[member.ID]  # it may have new addresses
        ways = [(url, self._tls_of_peers) for url in member.peerURLs]
        ways += [(url, self._tls_of_clients) for url in member.clientURLs]
        error = EtcdError("the member has no address that the dashboard can use", UNAVAILABLE)
        for url, make_context in ways:
            parts = urlsplit(url)
            if parts.scheme in ("http", "https"):
                context = make_context() if parts.scheme == "https" else None
                channel = Channel(parts.netloc, connect_timeout=CONNECT_SECONDS_MAX, ssl_context=context)
                try:
                    await channel.connect()
                except EtcdError as failure:
                    if isinstance(failure.__cause__, TlsRefused):
                        raise  # revoked, or with a name that is not allowed: it gets the token at no other port
                    error = failure
                else:
                    return self._keep(member.ID, channel)
        raise error

    def _keep(self, member_id: int, channel: Channel) -> Channel:
        """Return the channel to use from now on: another request may have connected meanwhile."""
        kept = self._channels.setdefault(member_id, channel)
        if kept is not channel:
            channel.close()
        return kept

    def close(self) -> None:
        for channel in self._channels.values():
            channel.close()
        self._channels.clear()


class MemberCalls(WebOrigin):
    """Implements `calls.Calls` for one request of the page, and `api.v3.local.Origin` for the handlers."""

    def __init__(
        self,
        methods: LocalMethods,
        member_id: int,
        peers: PeerChannels,
        read_metrics: Callable[[rpc.Member], Awaitable[str]],
        *,
        token: str,
        address: str,
        common_name: str | None = None,
    ) -> None:
        super().__init__("dashboard", address, common_name)
        self._methods = methods
        self._member_id = member_id
        self._peers = peers
        self._read_metrics = read_metrics
        self._token = token.encode()

    @property
    def is_one_member(self) -> bool:
        return True

    def metadata(self, name: bytes) -> bytes | None:
        """Return the token, if the page has one: without it, handlers see a client without a user."""
        return self._token or None if name == b"token" else None

    async def call(self, target: Method[Answer], request: Message, at: rpc.Member | None = None) -> Answer:
        return await wait_admitted(partial(self._send, target, request.SerializeToString(), at), LIMITED_SECONDS_MAX)

    async def _send(self, target: Method[Answer], body: bytes, at: rpc.Member | None) -> Answer:
        if at is None or at.ID == self._member_id:
            return target.answer.FromString(await self._methods.unary(target.path, body, self))
        channel = await self._peers.connect(at)
        return target.answer.FromString(await channel.unary(target.path, body, None, self._fields()))

    async def stream(self, path: bytes, request: Message, at: rpc.Member | None = None) -> AsyncGenerator[bytes, None]:
        if at is None or at.ID == self._member_id:
            with self._methods.open(path, self) as own:
                await own.send(request.SerializeToString())
                if path != WATCH_PATH:  # a watch would end with its requests
                    own.end()
                while (message := await own.receive()) is not None:
                    yield message
            return
        remote = await (await self._peers.connect(at)).stream(path, self._fields())
        try:
            await remote.write(request.SerializeToString())
            if path != WATCH_PATH:
                remote.finish_writing()
            async for message in remote:
                yield message
        finally:
            remote.cancel()

    async def read_metrics(self, member: rpc.Member) -> str:
        return await self._read_metrics(member)

    def _fields(self) -> list[tuple[bytes, bytes]]:
        return [(b"token", self._token or NO_TOKEN)]
