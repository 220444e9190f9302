"""The Watch service of the gRPC proxy: equal watches of several clients share one watch at a member.

    client's Watch call  >  WatchStream  >  Watch  >  SharedWatch  >  member

Which shared watch a client's watch joins
  * With a start revision: one that has not passed it, and is not still replaying history. Otherwise it gets its own,
    which is merged into an earlier one as soon as it has received all events that the earlier one has.
  * Without: any that is not ahead of the cluster, as after a restore. It starts at the revision of a linearizable read,
    so that completed writes are not reported as new.
  * The member has checked permissions when it created the shared watch, and they may have changed since. So a new
    watch joins only after a read with the client's token: a user without read permission for the range cannot join.

If a client does not read, its busy watches leave the shared ones after BACKLOG_BYTES_MAX, earlier if memory is short.
Once it has read, they continue after the last event that it was sent.

As at a member, a call ends once its requests have ended and nothing more can be sent.

Upstream: server/proxy/grpcproxy/watch.go, watch_broadcast.go.
"""

import asyncio
from typing import Final

from etcdkit.base.errors import UNAVAILABLE, EtcdError, NoLeader
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.client.rpc.method import KV_RANGE
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.kv import parse
from etcdkit.proxy.grpc.members import TOKEN, MemberChannels, token_of
from etcdkit.proxy.grpc.namespace import Namespace
from etcdkit.proxy.grpc.range_cache import RangeCache
from etcdkit.proxy.grpc.shared_watch import SharedWatch, Terms, with_watch_id
from etcdkit.state.watch.watchable_store import ID_IS_TAKEN
from etcdkit.transport.grpc.call import Call

# How many bytes of events a client may leave unread.
BACKLOG_BYTES_MAX: Final = 4 << 20
# Watches without new events are paused last: the revision of their last event may be compacted, which would end them.
QUIET_BACKLOG_BYTES_MAX: Final = 4 * BACKLOG_BYTES_MAX
# The watch id in responses that belong to no single watch.
NO_WATCH: Final = -1

type Name = tuple[bytes, bytes]


class ProxiedWatch:
    """One watch of a client. Implements `shared_watch.EventReceiver`."""

    __slots__ = (
        "stream",
        "id",
        "terms",
        "wants_progress",
        "start_revision",
        "position",
        "shared",
        "is_confirmed",
        "is_numbered",
    )

    def __init__(self, stream: WatchStream, watch_id: int, request: rpc.WatchCreateRequest) -> None:
        self.stream = stream
        self.id = watch_id
        self.terms = Terms(token_of(stream.call), request)
        self.is_numbered = not request.watch_id  # The proxy has chosen the id, not the client.
        self.wants_progress = request.progress_notify
        self.start_revision = request.start_revision  # 0: now.
        self.position = 0
        self.shared: SharedWatch | None = None
        self.is_confirmed = False

    def confirm(self, header: rpc.ResponseHeader) -> None:
        if self.is_confirmed:
            return
        self.is_confirmed = True
        response = rpc.WatchResponse(header=header, created=True)
        self.receive(response.SerializeToString())

    def receive(self, message: bytes) -> None:
        self.stream.send(with_watch_id(message, self.id), len(message), self)

    def receive_progress(self, message: bytes) -> None:
        if self.wants_progress:
            self.receive(message)

    def end(self, response: rpc.WatchResponse) -> None:
        if self.is_confirmed and response.created and not response.compact_revision:
            # The watch was accepted before, so its token has expired; the client can get a new one.
            self.fail(EtcdError(response.cancel_reason, UNAVAILABLE))
            return
        self.stream.forget(self)
        if self.is_confirmed:
            response.created = False
            response.watch_id = self.id
        message = response.SerializeToString()
        self.stream.send([message], len(message))
        self.stream.finish_if_spent()

    def fail(self, error: EtcdError) -> None:
        self.stream.fail(error)

    def lose_leader(self) -> None:
        if self.stream.call.metadata(b"hasleader") == b"true":
            self.fail(NoLeader())


class WatchStream:
    """One Watch call of a client. Invariant: `_watches` holds each watch by its id, waiting ones included."""

    def __init__(self, proxy: WatchProxy, call: Call) -> None:
        self.call = call
        self._proxy = proxy
        self._watches: dict[int, ProxiedWatch] = {}
        self._next_id = 0
        self._unread_bytes = 0  # Written since `write` reported a full queue.
        self._waiting: list[ProxiedWatch] = []  # Paused until the client has read.
        self._is_progress_due = False  # Send progress once all watches have their shared one.
        self.progress_tasks = 0  # Those that ask members for this call's progress.
        self._has_ended = False  # The client sends no more requests.
        self._is_over = False  # The call was ended here. Its watches stay until `on_close`.

    def on_message(self, message: bytes, /) -> None:
        try:
            request = parse(rpc.WatchRequest, message)
        except EtcdError as error:
            self.fail(error)
            return
        kind = request.WhichOneof("request_union")
        if kind == "create_request":
            self._create(request.create_request)
        elif kind == "cancel_request":
            self._cancel(request.cancel_request.watch_id)
        elif kind == "progress_request":
            self._proxy.tell_progress(self)

    def on_end(self) -> None:
        self._has_ended = True
        self.finish_if_spent()

    def finish_if_spent(self) -> None:
        """End a call that will have no further request and no further response."""
        if not self._has_ended or self._is_over or self.progress_tasks or self._waiting:
            return
        if all(watch.is_confirmed and watch.shared is None for watch in self._watches.values()):  # See `forget`.
            self._is_over = True
            self.call.finish()

    def fail(self, error: EtcdError) -> None:
        """End the call. Each of its watches may fail for the same reason."""
        if not self._is_over:
            self._is_over = True
            self.call.fail(error.code, error.text)

    def on_drain(self) -> None:
        self._unread_bytes = 0
        waiting, self._waiting = self._waiting, []
        for watch in waiting:
            self._proxy.join(watch)
        self.resume_progress()

    def on_close(self, error: int, /) -> None:
        watches, self._watches, self._waiting = self._watches, {}, []
        for watch in watches.values():
            self._proxy.leave(watch)

    def send(self, pieces: list[bytes], size: int, source: ProxiedWatch | None = None) -> None:
        if self._is_over or self.call.write(pieces):
            return
        accounts = self.call.accounts
        # One large message fills the queue of a fast client, too.
        lacks_room = self._unread_bytes > 0 and accounts is not None and not accounts.streams.allows(size)
        pauses_all = self._unread_bytes > (BACKLOG_BYTES_MAX if lacks_room else QUIET_BACKLOG_BYTES_MAX)
        self._unread_bytes += size
        if pauses_all:
            for watch in self._watches.values():
                self._let_wait(watch)
        elif source is not None and (lacks_room or self._unread_bytes > BACKLOG_BYTES_MAX):
            self._let_wait(source)

    def _let_wait(self, watch: ProxiedWatch) -> None:
        """Stop events for a watch until the client has read."""
        if watch.is_confirmed and watch.shared is not None and watch.shared.seen is not None:
            watch.start_revision = max(watch.shared.seen, watch.position) + 1
            self._proxy.leave(watch)
            self._waiting.append(watch)

    def forget(self, watch: ProxiedWatch) -> None:
        """The member has ended the watch. As there, its id stays in use until the client cancels the watch, too."""
        watch.shared = None
        if watch.is_confirmed:
            return
        del self._watches[watch.id]
        if watch.is_numbered and watch.id == self._next_id - 1:
            self._next_id -= 1  # The id of a refused watch is used again.

    def defers_progress(self) -> bool:
        """Return whether a watch is paused, or has not joined yet; then `resume_progress` reports the progress."""
        is_joining = any(watch.shared is None and not watch.is_confirmed for watch in self._watches.values())
        is_deferred = is_joining or bool(self._waiting)
        self._is_progress_due |= is_deferred
        return is_deferred

    def resume_progress(self) -> None:
        if self._is_progress_due:
            self._is_progress_due = False
            self._proxy.tell_progress(self)

    def send_progress(self, header: rpc.ResponseHeader, answers: dict[SharedWatch, int]) -> None:
        """Report progress, given the revision that the member has named for each shared watch.

        Clients resume after the reported revision, so it must not be below an event that they have, or below their
        start. Events may have overtaken an answer. If no revision fits all watches, each gets a response of its own.
        """
        revisions: dict[int, int] = {}  # By watch id.
        lowest_allowed = 0
        running = [(watch, watch.shared) for watch in self._watches.values() if watch.shared is not None]
        for watch, shared in running:
            passed = max(shared.seen or 0, watch.position)
            lowest_allowed = max(lowest_allowed, passed)
            if watch.start_revision - 1 <= shared.header().revision:  # Otherwise it starts in the future.
                revisions[watch.id] = max(answers[shared], passed)
        common = min(revisions.values(), default=header.revision)
        if len(revisions) == len(running) and common >= lowest_allowed:
            revisions = {NO_WATCH: common}
        for watch_id, revision in revisions.items():
            response = rpc.WatchResponse(header=header, watch_id=watch_id)
            response.header.revision = revision
            message = response.SerializeToString()
            self.send([message], len(message))

    @property
    def shared(self) -> list[SharedWatch]:
        """The shared watches from which the client gets events, or will once the member has created them."""
        found = [watch.shared for watch in self._watches.values()]
        return list(dict.fromkeys(shared for shared in found if shared is not None))

    def has(self, watch: ProxiedWatch) -> bool:
        return self._watches.get(watch.id) is watch

    def _create(self, request: rpc.WatchCreateRequest) -> None:
        if request.watch_id and (taken := self._watches.get(request.watch_id)) is not None:
            refusal = rpc.WatchResponse(header=_header_of(taken), created=True, canceled=True)
            refusal.watch_id, refusal.cancel_reason = NO_WATCH, ID_IS_TAKEN
            self.send([refusal.SerializeToString()], 0)
            return
        watch = ProxiedWatch(self, request.watch_id or self._take_id(), request)
        self._watches[watch.id] = watch
        self._proxy.join(watch)

    def _take_id(self) -> int:
        while self._next_id in self._watches:
            self._next_id += 1
        self._next_id += 1
        return self._next_id - 1

    def _cancel(self, watch_id: int) -> None:
        watch = self._watches.pop(watch_id, None)
        if watch is None:
            return
        if watch in self._waiting:
            self._waiting.remove(watch)
        response = rpc.WatchResponse(header=_header_of(watch), canceled=True)
        self._proxy.leave(watch)
        watch.receive(response.SerializeToString())
        self.resume_progress()


class WatchProxy:
    """All watches. Implements `shared_watch.SharedWatches`."""

    def __init__(self, members: MemberChannels, namespace: Namespace, cache: RangeCache, tasks: TaskOwner) -> None:
        self._members = members
        self._namespace = namespace
        self._cache = cache
        self._tasks = tasks
        self._shared: dict[Name, dict[SharedWatch, asyncio.Task[None]]] = {}
        self.events_saved = 0  # Copies of events that members did not have to send.

    def open(self, call: Call) -> WatchStream:
        """Open a client's call; for a StreamMethod."""
        call.start()
        return WatchStream(self, call)

    @property
    def watches_saved(self) -> int:
        """The number of watches that members save because they are shared."""
        return sum(len(shared.receivers) - 1 for group in self._shared.values() for shared in group)

    def join(self, watch: ProxiedWatch) -> None:
        """Connect a client's watch with a shared one."""
        shared = self._find_shared(watch)
        if shared is None:
            self._start(watch)
        elif shared.created is None or watch.is_confirmed:  # The member will check permissions, or has for this watch.
            self._add(watch, shared, max(watch.start_revision - 1, 0))
        else:
            self._tasks.start(self._join_if_permitted(watch))

    def _find_shared(self, watch: ProxiedWatch) -> SharedWatch | None:
        group, start = self._shared.get(watch.terms.name, {}), watch.start_revision
        if not start:
            fitting = [each for each in group if each.seen is None] + [each for each in group if each.is_current]
        else:
            fitting = [each for each in group if each.is_before(start)]
        return fitting[0] if fitting else None

    def leave(self, watch: ProxiedWatch) -> None:
        shared, watch.shared = watch.shared, None
        if shared is not None:
            del shared.receivers[watch]
            if not shared.receivers:
                self.ended(shared)

    def received(self, watch: SharedWatch) -> None:
        self.events_saved += max(len(watch.receivers) - 1, 0)
        assert watch.seen is not None
        for other in self._shared.get(watch.terms.name, {}):
            if other is watch:
                return  # Only the later one is merged into the earlier one.
            if other.is_live and other.seen is not None and other.seen <= watch.seen:
                self._merge(watch, other)
                return

    def ended(self, watch: SharedWatch) -> None:
        watch.has_ended = True
        watch.answer_progress(None)
        group = self._shared.get(watch.terms.name, {})
        task = group.pop(watch, None)
        if task is not None:
            task.cancel()
        if not group:
            self._shared.pop(watch.terms.name, None)

    def tell_progress(self, stream: WatchStream) -> None:
        """Tell a client the revision up to which it has received all events."""
        stream.progress_tasks += 1
        self._tasks.start(self._run_progress_task(stream))

    async def _run_progress_task(self, stream: WatchStream) -> None:
        await self._tell_progress(stream)
        stream.progress_tasks -= 1
        stream.finish_if_spent()

    async def _tell_progress(self, stream: WatchStream) -> None:
        while not (stream.call.closed or stream.defers_progress()):
            asked = stream.shared
            if asked:
                headers = await asyncio.gather(*(each.ask_progress() for each in asked))
            else:
                headers = [await self._ask_header(Terms(token_of(stream.call), rpc.WatchCreateRequest()))]
                if headers == [None]:
                    return
            found = [each for each in headers if each is not None]
            # Meanwhile a watch may have been created, paused, or merged: the answers say nothing of it.
            if len(found) == len(headers) and set(stream.shared) <= set(asked) and not stream.defers_progress():
                if not stream.call.closed:
                    stream.send_progress(found[0], {each: found[at].revision for at, each in enumerate(asked)})
                return

    async def _join_if_permitted(self, watch: ProxiedWatch) -> None:
        known = {shared: shared.reached for shared in self._shared.get(watch.terms.name, {})}
        header = await self._ask_header(watch.terms)
        for each, reached in known.items():
            if header is not None and header.revision < reached:  # The cluster was restored from a backup.
                each.reached = header.revision
        if not watch.stream.has(watch):
            return  # The client has disconnected, or cancelled the watch.
        shared = self._find_shared(watch)
        if header is None or shared is None:
            self._start(watch)  # The member decides.
        elif watch.start_revision:
            self._add(watch, shared, watch.start_revision - 1)
        else:
            self._add(watch, shared, max(header.revision, shared.seen or 0))
        watch.stream.resume_progress()

    async def _ask_header(self, terms: Terms) -> rpc.ResponseHeader | None:
        """Return a header with the cluster's revision; None if the range may not be read, or no member answers."""
        # Without a token there is no permission to check, and one key is read faster than a range.
        wanted = terms.request
        request = rpc.RangeRequest(key=wanted.key or b"\0", limit=1, keys_only=True)
        if terms.token:
            request.range_end = wanted.range_end
        self._namespace.add_to_range(request)
        metadata = [(TOKEN, terms.token)] if terms.token else []
        try:
            answer = await self._members.unary(KV_RANGE.path, request.SerializeToString(), metadata, is_repeatable=True)
        except EtcdError:
            return None
        return rpc.RangeResponse.FromString(answer).header

    def _start(self, watch: ProxiedWatch) -> None:
        terms = watch.terms
        shared = SharedWatch(terms, watch.start_revision, self._members, self._namespace, self._cache, self)
        self._add(watch, shared, 0)
        self._shared.setdefault(terms.name, {})[shared] = self._tasks.start(shared.run())

    def _add(self, watch: ProxiedWatch, shared: SharedWatch, position: int) -> None:
        watch.shared = shared
        watch.position = position
        shared.receivers[watch] = None
        if shared.created is not None:
            watch.confirm(shared.header(0 if watch.start_revision else position))

    def _merge(self, watch: SharedWatch, other: SharedWatch) -> None:
        assert watch.seen is not None
        for receiver in watch.receivers:
            assert isinstance(receiver, ProxiedWatch)
            receiver.shared = other
            receiver.position = max(receiver.position, watch.seen)
            other.receivers[receiver] = None
        watch.receivers.clear()
        self.ended(watch)


def _header_of(watch: ProxiedWatch) -> rpc.ResponseHeader:
    return rpc.ResponseHeader() if watch.shared is None else watch.shared.header()
