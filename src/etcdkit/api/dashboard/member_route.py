"""Sends a call to one member, at the first of its addresses where that member itself answers."""

from collections.abc import Sequence
from typing import Final, NamedTuple, Protocol

from google.protobuf.message import Message

from etcdkit.base.errors import DEADLINE_EXCEEDED, UNAVAILABLE, EtcdError
from etcdkit.client.rpc.method import MAINTENANCE_STATUS, Method
from etcdkit.client.rpc.traffic import TRAFFIC_TOP
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.member_identity import STATUS_PROBES, MemberIdentity, WrongMember

# These calls change nothing, and their responses have a header. So they may reach another member first.
_CHECKED_AFTERWARDS: Final = (MAINTENANCE_STATUS.path, TRAFFIC_TOP.path)
# Metadata of a Status call that is no probe for another call. Even a peer port without the client API answers it.
STATUS_ONLY: Final = b"etcdkit-status-only"


class MemberAddress(NamedTuple):
    url: str
    is_peer: bool = False


class SendCall(Protocol):
    async def __call__[Answer: Message](
        self, address: MemberAddress, target: Method[Answer], request: Message
    ) -> Answer:
        """Make one call, on the one connection to this address."""


class MemberRoute:
    """The addresses of one member. All methods raise EtcdError."""

    def __init__(
        self,
        identity: MemberIdentity,
        addresses: Sequence[MemberAddress],
        send: SendCall,
        last_used: dict[int, MemberAddress],
    ) -> None:
        """`last_used` outlives the route. It has the address at which each member last answered, by member ID."""
        self._identity = identity
        self._addresses = sorted(addresses, key=lambda address: address != last_used.get(identity.member_id))
        self._send = send
        self._last_used = last_used

    async def call[Answer: Message](self, target: Method[Answer], request: Message) -> Answer:
        if target.path in _CHECKED_AFTERWARDS:
            _, answer = await self._try_addresses(target, request, times=1)
            return answer
        return await self._send(await self.locate(), target, request)

    async def locate(self) -> MemberAddress:
        """Return the address for a call that must not reach another member."""
        address, _ = await self._try_addresses(MAINTENANCE_STATUS, rpc.StatusRequest(), times=STATUS_PROBES)
        return address

    async def _try_addresses[Answer: Message](
        self, target: Method[Answer], request: Message, *, times: int
    ) -> tuple[MemberAddress, Answer]:
        failures: dict[MemberAddress, EtcdError] = {}
        for address in self._addresses:
            try:
                for _ in range(times):
                    answer = await self._send(address, target, request)
                    self._identity.check(answer.header)  # type: ignore[attr-defined]
            except EtcdError as error:
                if not isinstance(error, WrongMember) and error.code not in (UNAVAILABLE, DEADLINE_EXCEEDED):
                    raise
                failures[address] = error
            else:
                self._last_used[self._identity.member_id] = address
                return address, answer
        if not failures:
            raise EtcdError("the member has no address that the dashboard can use", UNAVAILABLE)
        # A client port that is down says most. A peer port says least: upstream's may not serve gRPC.
        clearest = min(failures, key=lambda address: (address.is_peer, isinstance(failures[address], WrongMember)))
        raise failures[clearest]
