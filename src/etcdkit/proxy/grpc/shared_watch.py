"""Shared watch: one watch at a member, whose events are passed on to the watches of many clients.

    member -- events --> SharedWatch --> Watch, Watch, ...

`seen` is the revision up to which all events have been received. After a failure the watch continues after it at
another member, without an effect for clients. Responses are passed on unchanged, with the client's watch id appended:
the last value of a protobuf field counts.
"""

import asyncio
import contextlib
from copy import copy
from random import random
from typing import Final, Protocol

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.base.varint import encode_varint
from etcdkit.client.core.attempts import PAUSE_SECONDS
from etcdkit.client.core.failure import NOT_SERVING, Failure, classify
from etcdkit.client.rpc.method import WATCH_PATH
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.members import TOKEN, MemberChannels
from etcdkit.proxy.grpc.namespace import Namespace
from etcdkit.proxy.grpc.range_cache import RangeCache
from etcdkit.state.watch.watchable_store import FILTERS
from etcdkit.transport.grpc.channel import ClientStream

# The tag of WatchResponse.watch_id.
WATCH_ID_TAG: Final = b"\x10"
# The failures with which a stream ends if its member stops or is lost.
MEMBER_LOST: Final = (*NOT_SERVING, Failure.CANCELED)
PROGRESS_REQUEST: Final = rpc.WatchRequest(progress_request=rpc.WatchProgressRequest()).SerializeToString()
# The watch id in the answer to PROGRESS_REQUEST.
OF_ALL_WATCHES: Final = -1
# With this, a member that has no leader ends the watch, and it continues at another one.
NEEDS_LEADER: Final = (b"hasleader", b"true")

# What a member replays in one step (etcd's watchBatchMaxRevs).
REPLAYED_REVISIONS_SHORT: Final = 1000
# The pause between two rounds of attempts, about; etcd's proxy also tries once a second.
PAUSE_SECONDS_MAX: Final = 1.0


class Terms:
    """The key by which clients' watches are shared: the token, and the request without its start revision."""

    __slots__ = ("token", "request", "name")

    def __init__(self, token: bytes, request: rpc.WatchCreateRequest) -> None:
        self.token = token
        self.request = rpc.WatchCreateRequest(
            key=request.key,
            range_end=request.range_end,
            prev_kv=request.prev_kv,
            filters=sorted(FILTERS.intersection(request.filters)),
            progress_notify=True,
        )
        self.name = token, self.request.SerializeToString(deterministic=True)


class EventReceiver(Protocol):
    """A client's watch, which receives events of a shared one."""

    position: int  # Events up to this revision are not for it.

    def confirm(self, header: rpc.ResponseHeader) -> None:
        """The watch was created: events after the header's revision will follow."""

    def receive(self, message: bytes) -> None:
        """Take a WatchResponse, serialized without a watch id."""

    def receive_progress(self, message: bytes) -> None:
        """Take a response that only reports the current revision."""

    def end(self, response: rpc.WatchResponse) -> None:
        """The member has cancelled the watch."""

    def fail(self, error: EtcdError) -> None:
        """The client's call must end with an error."""

    def lose_leader(self) -> None:
        """No member has a leader."""


class SharedWatches(Protocol):
    """The owner of the shared watches, which is told about them."""

    def received(self, watch: SharedWatch) -> None:
        """`watch` has passed on events."""

    def ended(self, watch: SharedWatch) -> None:
        """`watch` has ended."""


class SharedWatch:
    """One shared watch. It runs until it is cancelled, or refused by the member."""

    def __init__(
        self,
        terms: Terms,
        start_revision: int,
        members: MemberChannels,
        namespace: Namespace,
        cache: RangeCache,
        owner: SharedWatches,
    ) -> None:
        self.terms = terms
        self.receivers: dict[EventReceiver, None] = {}
        self.seen: int | None = start_revision - 1 if start_revision else None
        self.created: rpc.WatchResponse | None = None  # The member's `created` response.
        self._members = members
        self._namespace = namespace
        self._cache = cache
        self._owner = owner
        self.reached = 0  # The newest revision that a member has reported. It goes back after a restore.
        self.is_live = False  # It sends current events, or will in a moment; otherwise it still replays history.
        self.has_ended = False
        self._was_answered = False  # By the current member.
        self._stream: ClientStream | None = None  # While the watch exists at a member.
        self._questions: list[asyncio.Future[rpc.ResponseHeader | None]] = []  # Pending calls of `ask_progress`.

    @property
    def is_current(self) -> bool:
        """Return whether a watch that starts now can join. It cannot if the shared one starts at a later revision."""
        return self.is_live and self.seen is not None and self.seen <= self.reached

    def is_before(self, start_revision: int) -> bool:
        """Return whether a watch with this start revision can join: it misses no event, and need not wait long."""
        seen = self.seen
        return seen is not None and (seen == start_revision - 1 or self.is_live and seen < start_revision)

    def header(self, revision: int = 0) -> rpc.ResponseHeader:
        """Return a member's header with this revision, or with the newest known one."""
        header = rpc.ResponseHeader()
        if self.created is not None:
            header.CopyFrom(self.created.header)
            header.revision = revision or self.reached
        return header

    async def ask_progress(self) -> rpc.ResponseHeader | None:
        """Return a header with the revision up to which all events were passed on; None if the watch ends before."""
        if self.has_ended:
            return None
        question: asyncio.Future[rpc.ResponseHeader | None] = asyncio.get_running_loop().create_future()
        self._questions.append(question)
        if self._stream is not None:
            with contextlib.suppress(EtcdError):  # The next member will be asked.
                await self._stream.write(PROGRESS_REQUEST)
        return await question

    def answer_progress(self, header: rpc.ResponseHeader | None) -> None:
        questions, self._questions = self._questions, []
        for question in questions:
            if not question.done():
                question.set_result(header)

    async def run(self) -> None:
        failures = 0
        while True:
            self._was_answered = False
            try:
                await self._follow()
                return
            except EtcdError as error:
                if classify(error) not in MEMBER_LOST:
                    self._fail(error)
                    return
                failures = 1 if self._was_answered else failures + 1
                if classify(error) is Failure.NO_LEADER and failures >= len(self._members.endpoints):
                    for receiver in list(self.receivers):
                        receiver.lose_leader()
                # Try every member once, then wait, longer each time.
                rounds, is_other_left = divmod(failures, max(len(self._members.endpoints), 1))
                if not is_other_left:
                    pause = min(PAUSE_SECONDS * 2 ** min(rounds, 9), PAUSE_SECONDS_MAX)
                    await asyncio.sleep(pause * (1 + random()))

    async def _follow(self) -> None:
        """Pass on events until the member cancels the watch. Raise EtcdError if the stream fails."""
        request = rpc.WatchCreateRequest()
        request.CopyFrom(self.terms.request)
        self._namespace.add_to_watch(request)
        if self.seen is not None:
            request.start_revision = self.seen + 1
        metadata = [NEEDS_LEADER, *([(TOKEN, self.terms.token)] if self.terms.token else [])]
        stream = await self._members.open_stream(WATCH_PATH, metadata)
        try:
            await stream.write(rpc.WatchRequest(create_request=request).SerializeToString())
            while (message := await stream.read()) is not None:
                response = rpc.WatchResponse.FromString(message)
                if response.canceled:
                    self._end(response)
                    return
                self._pass_on(response, message)
                if response.created:
                    self._stream = stream
                    if self._questions:
                        await stream.write(PROGRESS_REQUEST)
        finally:
            self._stream = None
            stream.cancel()
        raise EtcdError("the member ended the watch stream", UNAVAILABLE)

    def _pass_on(self, response: rpc.WatchResponse, message: bytes) -> None:
        self._was_answered = True
        self.reached = max(self.reached, response.header.revision)
        if response.created:
            if self.seen is None:
                self.seen = response.header.revision
            self.is_live |= response.header.revision - self.seen <= REPLAYED_REVISIONS_SHORT
            if self.created is None:
                self.created = response
                for receiver in list(self.receivers):
                    receiver.confirm(response.header)
            return
        if response.watch_id == OF_ALL_WATCHES:
            # Do not update `seen`: members before 3.5.8 may report progress before they have sent all events.
            self.answer_progress(response.header)
            return
        if not response.events:
            self.seen = max(self.seen or 0, response.header.revision)
            self.is_live = True
            for receiver in list(self.receivers):
                if receiver.position <= response.header.revision:  # A client must not resume before its start.
                    receiver.receive_progress(message)
            return
        if self._namespace.prefix:
            self._namespace.take_from_events(response.events)
            message = response.SerializeToString()
        for event in response.events:
            self._cache.invalidate(event.kv.key)
        first = response.events[0].kv.mod_revision
        self.seen = response.events[-1].kv.mod_revision
        self.is_live |= self.seen >= self.reached
        for receiver in list(self.receivers):
            if receiver.position < first:
                receiver.receive(message)
            elif receiver.position < self.seen:
                receiver.receive(_later_events(response, receiver.position))
        self._owner.received(self)

    def _end(self, response: rpc.WatchResponse) -> None:
        """The member has refused or cancelled the watch."""
        self._owner.ended(self)
        for receiver in list(self.receivers):
            receiver.end(copy(response))

    def _fail(self, error: EtcdError) -> None:
        self._owner.ended(self)
        for receiver in list(self.receivers):
            receiver.fail(error)


def with_watch_id(message: bytes, watch_id: int) -> list[bytes]:
    """Return the pieces of a response for one client; the first is shared by all."""
    return [message, WATCH_ID_TAG + encode_varint(watch_id)] if watch_id else [message]


def _later_events(response: rpc.WatchResponse, position: int) -> bytes:
    later = rpc.WatchResponse(
        header=response.header, events=[event for event in response.events if event.kv.mod_revision > position]
    )
    return later.SerializeToString()
