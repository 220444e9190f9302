"""LeaseKeepAlive: a stream of lease ids; each one is renewed and answered with its new TTL.

    on_message(id)  >  renewer.renew(id, answer)  >  answer(ttl)  >  call.write

Answers come in the order of the requests. A missing lease gets TTL 0, which is not an error; real errors (no leader,
for example) end the call. The header is built before the renewal is requested: its revision is never newer than the
moment at which the lease was still alive.

While many renewals wait for the leader, or the client does not read its answers, its requests are not read.

A periodic keep-alive may wait a moment, so that a follower can forward many at once. One counts as periodic if it is
not the first of its call, and its connection has sent none for a whole tick. So a client that renews leases one after
the other is not slowed down.

Source: etcdserverpb.Lease. Upstream: v3rpc/lease.go.
"""

from collections import deque
from collections.abc import Callable
from typing import Final, Protocol

from google.protobuf.message import DecodeError

from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.base.errors import INTERNAL, EtcdError, LeaseNotFound, NoLeader
from etcdkit.base.loop.tracebacks import without_frames
from etcdkit.base.varint import encode_varint
from etcdkit.pb import rpc_pb2
from etcdkit.transport.grpc.call import Call

# grpc-go's text for the most common invalid message, one that ends early.
MALFORMED_TEXT: Final = "grpc: failed to unmarshal the received message unexpected EOF"
# Renewals of one call that may wait for the leader; more requests are not read.
WAITING_MAX: Final = 64

type RenewalAnswer = Callable[[int | EtcdError], None]


class Renewer(Protocol):
    """Renews leases: by the lessor of this member if it is the leader, otherwise by a request to the leader."""

    def renew(self, lease_id: int, answer: RenewalAnswer) -> None:
        """Renew a lease. Call `answer` once, now or later, with its TTL or an error."""

    def renew_soon(self, lease_id: int, answer: RenewalAnswer) -> None:
        """Do the same for a keep-alive that may wait a moment."""


class RenewPermission(Protocol):
    """Checks whether a call may renew a lease."""

    def check_renew(self, call: Call, lease_id: int) -> None:
        """Raise EtcdError if it may not."""


class AllRenewalsPermitted:
    """Allows everything, while authentication is off."""

    def check_renew(self, call: Call, lease_id: int) -> None:
        """Do nothing."""


class _RecentPeers:
    """The connections that have sent a keep-alive in this tick or the previous one."""

    def __init__(self) -> None:
        self._current: set[str] = set()
        self._previous: set[str] = set()

    def add(self, peer: str) -> bool:
        """Return whether it was missing."""
        is_new = peer not in self._current and peer not in self._previous
        self._current.add(peer)
        return is_new

    def tick(self) -> None:
        self._previous, self._current = self._current, set()


class LeaseKeepAliveApi:
    """All keep-alive calls of one member."""

    def __init__(
        self,
        renewer: Renewer,
        header: HeaderEncoder,
        *,
        has_leader: Callable[[], bool],
        permission: RenewPermission | None = None,
    ) -> None:
        self._permission = permission or AllRenewalsPermitted()
        self._renewer = renewer
        self._header = header
        self._has_leader = has_leader
        self._calls: dict[KeepAliveCall, None] = {}
        self._recent = _RecentPeers()

    def open(self, call: Call) -> KeepAliveCall:
        """Open a keep-alive call; the StreamMethod of LeaseKeepAlive."""
        requires_leader = call.metadata(b"hasleader") == b"true"
        if requires_leader and not self._has_leader():
            raise NoLeader
        handler = KeepAliveCall(
            call,
            self._renewer,
            self._header,
            self._calls,
            self._permission,
            self._recent,
            requires_leader=requires_leader,
        )
        self._calls[handler] = None
        return handler

    def tick(self) -> None:
        """Release calls that ended while they were paused: a paused call is not told its end. Call it now and then."""
        self._recent.tick()
        for handler in list(self._calls):
            handler.release_if_gone()

    def cut_leaderless(self) -> None:
        """There has been no leader for too long: end the calls that require one."""
        for handler in list(self._calls):
            if handler.requires_leader:
                handler.fail(NoLeader())


class _Renewal:
    """One request in progress. Answers are sent in the order of the requests."""

    __slots__ = ("lease_id", "header", "result")

    def __init__(self, lease_id: int, header: bytes) -> None:
        self.lease_id = lease_id
        self.header = header
        self.result: int | EtcdError | None = None


class KeepAliveCall:
    """One call of LeaseKeepAlive: the transport's StreamHandler."""

    __slots__ = (
        "requires_leader",
        "_call",
        "_renewer",
        "_header",
        "_open_calls",
        "_permission",
        "_recent",
        "_is_first",
        "_waiting",
        "_has_room",
        "_is_paused",
        "_is_ended",
        "_is_over",
    )

    def __init__(
        self,
        call: Call,
        renewer: Renewer,
        header: HeaderEncoder,
        open_calls: dict[KeepAliveCall, None],
        permission: RenewPermission,
        recent: _RecentPeers,
        *,
        requires_leader: bool,
    ) -> None:
        self.requires_leader = requires_leader
        self._call = call
        self._renewer = renewer
        self._header = header
        self._open_calls = open_calls
        self._permission = permission
        self._recent = recent
        self._is_first = True
        self._waiting: deque[_Renewal] = deque()  # Invariant: in the order of the requests.
        self._has_room = True  # the transport accepts more messages
        self._is_paused = False
        self._is_ended = False  # the client sends no more requests
        self._is_over = False  # the call was ended here, or closed

    def on_message(self, message: bytes, /) -> None:
        if self._is_over:
            return
        try:
            lease_id = rpc_pb2.LeaseKeepAliveRequest.FromString(message).ID
        except DecodeError:
            self.fail(EtcdError(MALFORMED_TEXT, INTERNAL))
            return
        renewal = _Renewal(lease_id, self._header.encode(0))
        self._waiting.append(renewal)

        def answer(result: int | EtcdError) -> None:
            renewal.result = result
            self._send_ready()

        try:
            self._permission.check_renew(self._call, lease_id)
        except EtcdError as error:
            answer(without_frames(error))
        else:
            was_quiet = self._recent.add(self._call.peer)
            if was_quiet and not self._is_first:
                self._renewer.renew_soon(lease_id, answer)
            else:
                self._renewer.renew(lease_id, answer)
        self._is_first = False
        self._regulate()

    def on_end(self) -> None:
        self._is_ended = True
        self._send_ready()

    def on_close(self, error: int, /) -> None:
        self._is_over = True
        self._waiting.clear()
        self._open_calls.pop(self, None)

    def on_drain(self) -> None:
        self._has_room = True
        self._regulate()

    def release_if_gone(self) -> None:
        if self._is_paused and self._call.closed:
            self._is_paused = False
            self._is_over = True
            self._call.resume_reading()

    def fail(self, error: EtcdError) -> None:
        """End the call with an error, and drop pending answers."""
        if self._is_over:
            return
        self._is_over = True
        self._waiting.clear()
        self._call.fail(error.code, error.text)

    def _send_ready(self) -> None:
        waiting = self._waiting
        while waiting and not self._is_over:
            renewal = waiting[0]
            result = renewal.result
            if result is None:
                break
            waiting.popleft()
            if isinstance(result, int):
                self._write(renewal, result)
            elif isinstance(result, LeaseNotFound):
                self._write(renewal, 0)
            else:
                self.fail(result)
        if self._is_ended and not waiting and not self._is_over:
            self._is_over = True
            self._call.finish()
        self._regulate()

    def _write(self, renewal: _Renewal, ttl: int) -> None:
        message = renewal.header
        if renewal.lease_id:
            message += b"\x10" + encode_varint(renewal.lease_id)
        if ttl:
            message += b"\x18" + encode_varint(ttl)
        self._has_room = self._call.write(message)

    def _regulate(self) -> None:
        """Read requests only while their answers can be sent."""
        if self._is_over:
            return
        should_pause = not self._has_room or len(self._waiting) >= WAITING_MAX
        if should_pause == self._is_paused:
            return
        self._is_paused = should_pause
        if should_pause:
            self._call.pause_reading()
        else:
            self._call.resume_reading()
