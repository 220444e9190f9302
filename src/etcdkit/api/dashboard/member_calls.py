"""The calls of a member's dashboard: in process to the member itself, over the network to the others.

    page > member a > its own handlers
                    > peer port of member b, if it serves gRPC (see embed.peer_access); else its client port

The user's token goes along, and a token that one member gave out counts at all. So each member decides by the roles of
the page's user, never by the certificate with which its peer connects: a token counts more than a certificate, so there
is always one, even if it is invalid. Members without authentication ignore it.

Charts and releases always come from the client ports. The member connects there with --client-cert-file, or else with
--cert-file.
"""

import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable
from copy import copy
from functools import partial
from typing import Final
from urllib.parse import urlsplit

from google.protobuf.message import Message

from etcdkit.api.dashboard.calls import ANSWER_SECONDS_DEFAULT
from etcdkit.api.dashboard.member_route import STATUS_ONLY, MemberAddress, MemberRoute
from etcdkit.api.v3.local import LocalMethods, WebOrigin
from etcdkit.base.errors import FAILED_PRECONDITION, EtcdError, NoLeader
from etcdkit.client.rpc.method import MAINTENANCE_STATUS, WATCH_PATH, Method
from etcdkit.client.rpc.patience import wait_admitted
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.member_identity import MemberIdentity
from etcdkit.transport.grpc.channel import Channel
from etcdkit.transport.tls.errors import TlsRefused

type MakeContext = Callable[[], ssl.SSLContext]
type Metadata = list[tuple[bytes, bytes]]

# How long a call waits if the user is above the limits for one client.
LIMITED_SECONDS_MAX: Final = 10.0
# An invalid token. Without any, the member's own certificate would authenticate the user's request at a peer.
NO_TOKEN: Final = b"none"
# A member without a leader refuses this before it looks for a token.
_STATUS_IF_LED: Final = Method(MAINTENANCE_STATUS.path, rpc.StatusResponse, repeatable=True)
_STATUS_IF_LED.metadata = ((b"hasleader", b"true"),)


class PeerChannels:
    """One connection to each address of the other members, made when it is first needed."""

    def __init__(
        self, tls_of_peers: MakeContext, tls_of_clients: MakeContext, election_timeout_seconds: float = 0.0
    ) -> None:
        """The functions return the TLS settings for peer ports and for client ports."""
        self.answer_seconds = max(ANSWER_SECONDS_DEFAULT, election_timeout_seconds)
        self._tls_of_peers = tls_of_peers
        self._tls_of_clients = tls_of_clients
        self._channels: dict[MemberAddress, Channel] = {}
        self.last_used: dict[int, MemberAddress] = {}

    async def connect(self, address: MemberAddress) -> Channel:
        """Return a connected channel. Raise EtcdError."""
        channel = self._channels.get(address)
        if channel is None:
            parts = urlsplit(address.url)
            make_context = self._tls_of_peers if address.is_peer else self._tls_of_clients
            context = make_context() if parts.scheme == "https" else None
            channel = Channel(parts.netloc, connect_timeout=self.answer_seconds, ssl_context=context)
        try:
            await channel.connect()
        except EtcdError as error:
            if self._channels.get(address) is channel:
                del self._channels[address]
            if isinstance(error.__cause__, TlsRefused):
                # Revoked, or with a name that is not allowed. With this code, it gets the token at no other port.
                raise EtcdError(error.text, FAILED_PRECONDITION) from error
            raise
        kept = self._channels.setdefault(address, channel)
        if kept is not channel:  # another request has connected meanwhile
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
        identity: MemberIdentity,
        peers: PeerChannels,
        read_metrics: Callable[[rpc.Member], Awaitable[str]],
        *,
        has_v2_keys: bool,
        token: str,
        address: str,
        common_name: str | None = None,
    ) -> None:
        super().__init__("dashboard", address, common_name)
        self._methods = methods
        self._identity = identity
        self._has_v2_keys = has_v2_keys
        self._peers = peers
        self.answer_seconds = peers.answer_seconds
        self._read_metrics = read_metrics
        self._token = token.encode()
        self._metadata: dict[bytes, bytes] = {}

    @property
    def is_one_member(self) -> bool:
        return True

    def metadata(self, name: bytes) -> bytes | None:
        """Return the token, if the page has one: without it, handlers see a client without a user."""
        return self._token or None if name == b"token" else self._metadata.get(name)

    async def call[Answer: Message](
        self, target: Method[Answer], request: Message, at: rpc.Member | None = None
    ) -> Answer:
        if at is None or at.ID == self._identity.member_id:
            origin = copy(self)  # Other calls run at the same time.
            origin._metadata = dict(target.metadata)
            send = partial(self._methods.unary, target.path, request.SerializeToString(), origin)
            return target.answer.FromString(await wait_admitted(send, LIMITED_SECONDS_MAX))
        fields = self._fields()
        if target.path == MAINTENANCE_STATUS.path:
            fields.append((STATUS_ONLY, b"true"))
        return await self._route(at, fields).call(target, request)

    def _route(self, member: rpc.Member, fields: Metadata) -> MemberRoute:
        addresses = [MemberAddress(url, is_peer=True) for url in member.peerURLs]
        addresses += [MemberAddress(url) for url in member.clientURLs]
        usable = [address for address in addresses if urlsplit(address.url).scheme in ("http", "https")]
        identity = MemberIdentity(cluster_id=self._identity.cluster_id, member_id=member.ID)
        return MemberRoute(identity, usable, partial(self._send, fields), self._peers.last_used)

    async def _send[Answer: Message](
        self, fields: Metadata, address: MemberAddress, target: Method[Answer], request: Message
    ) -> Answer:
        channel = await self._peers.connect(address)
        send = partial(channel.unary, target.path, request.SerializeToString(), None, fields)
        return target.answer.FromString(await wait_admitted(send, LIMITED_SECONDS_MAX))

    async def stream(self, path: bytes, request: Message, at: rpc.Member | None = None) -> AsyncGenerator[bytes]:
        if at is None or at.ID == self._identity.member_id:
            with self._methods.open(path, self) as own:
                await own.send(request.SerializeToString())
                if path != WATCH_PATH:  # a watch would end with its requests
                    own.end()
                while (message := await own.receive()) is not None:
                    yield message
            return
        channel = await self._peers.connect(await self._route(at, self._fields()).locate())
        remote = await channel.stream(path, self._fields())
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

    async def is_leaderless(self) -> bool:
        try:
            await self.call(_STATUS_IF_LED, rpc.StatusRequest())
        except EtcdError as error:
            return error.text == NoLeader.text
        return False

    async def find_split(self) -> str:
        """A member knows only the members of its own cluster."""
        return ""

    async def has_v2_keys(self) -> bool:
        return self._has_v2_keys

    def _fields(self) -> Metadata:
        return [(b"token", self._token or NO_TOKEN)]
