"""LeaseKeepAlive of the gRPC proxy: sends the renewals of all clients to a member over one stream per token.

If several clients renew the same lease at the same time, one renewal is sent, and all get its answer. None joins a
renewal that was sent already: the member may have answered that one long ago, or before a revocation.

If the stream fails, pending renewals are sent to another member: renewing a lease twice does no harm. If no member
answers, the clients' calls fail. Upstream: server/proxy/grpcproxy/lease.go.
"""

import asyncio

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.client.core.failure import classify
from etcdkit.client.rpc.method import LEASE_KEEP_ALIVE_PATH
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.kv import parse
from etcdkit.proxy.grpc.members import TOKEN, MemberChannels, token_of
from etcdkit.proxy.grpc.shared_watch import MEMBER_LOST, NEEDS_LEADER
from etcdkit.transport.grpc.call import Call


class ProxiedKeepAlive:
    """One client's call."""

    def __init__(self, call: Call, renewals: Renewals) -> None:
        self.call = call
        self._renewals = renewals
        self._waiting_count = 0
        self._is_ended = False
        renewals.calls[self] = None

    def on_message(self, message: bytes, /) -> None:
        try:
            lease_id = parse(rpc.LeaseKeepAliveRequest, message).ID
        except EtcdError as error:
            self.call.fail(error.code, error.text)
            return
        self._waiting_count += 1
        self._renewals.renew(lease_id, self)

    def on_end(self) -> None:
        self._is_ended = True
        self._finish_if_done()

    def on_drain(self) -> None:
        self.call.resume_reading()

    def on_close(self, error: int, /) -> None:
        self._renewals.leave(self)

    def answer(self, message: bytes) -> None:
        self._waiting_count -= 1
        if not self.call.write(message):
            self.call.pause_reading()
        self._finish_if_done()

    def _finish_if_done(self) -> None:
        if self._is_ended and not self._waiting_count:
            self.call.finish()


class Renewals:
    """The renewals of all clients with one token. Invariant: while there are calls, a task sends and receives."""

    def __init__(self, token: bytes, members: MemberChannels) -> None:
        self.calls: dict[ProxiedKeepAlive, None] = {}
        self.task: asyncio.Task[None] | None = None
        self._token = token
        self._members = members
        # By lease: the calls that wait for the next renewal, and for the one in flight.
        self._waiting: dict[int, list[ProxiedKeepAlive]] = {}
        self._sent: dict[int, list[ProxiedKeepAlive]] = {}
        self._unsent: asyncio.Queue[int] = asyncio.Queue()  # Invariant: the leases in `_waiting`, but not in `_sent`.
        self._was_answered = False  # On the current stream.

    def renew(self, lease_id: int, call: ProxiedKeepAlive) -> None:
        """Renew a lease for the call, which will be answered or fail."""
        if lease_id not in self._waiting and lease_id not in self._sent:
            self._unsent.put_nowait(lease_id)
        self._waiting.setdefault(lease_id, []).append(call)

    def leave(self, call: ProxiedKeepAlive) -> None:
        self.calls.pop(call, None)
        for waiting in (*self._waiting.values(), *self._sent.values()):
            waiting[:] = [each for each in waiting if each is not call]
        if not self.calls and self.task is not None:
            self.task.cancel()

    async def run(self) -> None:
        failures = 0
        while True:
            # A stream is opened only if there is something to send.
            self._unsent.put_nowait(await self._unsent.get())
            self._was_answered = False
            try:
                await self._exchange()
            except EtcdError as error:
                while self._sent:
                    lease_id, calls = self._sent.popitem()
                    self._waiting.setdefault(lease_id, []).extend(calls)
                failures = 1 if self._was_answered else failures + 1
                if classify(error) not in MEMBER_LOST or failures > len(self._members.endpoints):
                    self._fail(error)
                    failures = 0
                self._unsent = asyncio.Queue()
                for lease_id in self._waiting:
                    self._unsent.put_nowait(lease_id)

    async def _exchange(self) -> None:
        """Send renewals and pass on the answers until the stream fails. Raise EtcdError then."""
        metadata = [NEEDS_LEADER, *([(TOKEN, self._token)] if self._token else [])]
        stream = await self._members.open_stream(LEASE_KEEP_ALIVE_PATH, metadata)

        async def send() -> None:
            while True:
                lease_id = await self._unsent.get()
                self._sent[lease_id] = self._waiting.pop(lease_id)
                await stream.write(rpc.LeaseKeepAliveRequest(ID=lease_id).SerializeToString())

        sending = asyncio.create_task(send())
        try:
            while (message := await stream.read()) is not None:
                self._was_answered = True
                self._answer(message)
        finally:
            stream.cancel()
            sending.cancel()
            await asyncio.gather(sending, return_exceptions=True)
        raise EtcdError("the member ended the keep-alive stream", UNAVAILABLE)

    def _answer(self, message: bytes) -> None:
        lease_id = rpc.LeaseKeepAliveResponse.FromString(message).ID
        calls = self._sent.pop(lease_id, None)
        if calls is None:
            return
        if lease_id in self._waiting:
            self._unsent.put_nowait(lease_id)
        for call in calls:
            call.answer(message)

    def _fail(self, error: EtcdError) -> None:
        waiting = {call for group in self._waiting.values() for call in group}
        self._waiting.clear()
        for call in waiting:
            call.call.fail(error.code, error.text)


class KeepAliveProxy:
    """All LeaseKeepAlive calls."""

    def __init__(self, members: MemberChannels, tasks: TaskOwner) -> None:
        self._members = members
        self._tasks = tasks
        self._renewals: dict[bytes, Renewals] = {}  # By token.

    def open(self, call: Call) -> ProxiedKeepAlive:
        """Open a client's call; for a StreamMethod."""
        token = token_of(call)
        renewals = self._renewals.get(token)
        if renewals is None or not renewals.calls:
            renewals = self._renewals[token] = Renewals(token, self._members)
            renewals.task = self._tasks.start(renewals.run())
            renewals.task.add_done_callback(lambda _: self._forget(token, renewals))
        return ProxiedKeepAlive(call, renewals)

    def _forget(self, token: bytes, renewals: Renewals) -> None:
        if self._renewals.get(token) is renewals:
            del self._renewals[token]
