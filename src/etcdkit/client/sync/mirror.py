# Generated from client/aio/mirror.py by tools/generate_sync_client.py. Do not edit.
"""A copy of all keys with a prefix in memory, kept current by a watch.

Rules
  * It shows only states that the cluster had: the changes of a transaction go in together.
  * A watch cannot tell a quiet prefix from a cluster that is away. So the cluster is asked for its revision at
    intervals. The mirror counts as current at the time of the last such question whose revision it has reached.
  * A cluster that comes back may have another history, from a backup, even at the same revisions. So the copy is
    compared with the cluster's keys at its revision before a new stream brings any change. If they differ, or after an
    error, all keys are read again, and `on_change` gets the difference as one step.
  * That comparison follows the start of the stream. Before it, the cluster could be replaced between the two.
  * In a forked process it resumes at the first read, and no earlier: in a child that only uses the client, `on_change`
    would repeat the parent's work. Readers wait until it has caught up, if they can.
  * A read raises if nothing keeps the copy current: it is closed, or has not caught up after a fork. During an outage
    it is still followed, so a read gets the last state.
"""

import os
import threading
from collections.abc import Callable, ItemsView, Iterable, Iterator, Mapping, ValuesView
from contextlib import suppress
from inspect import iscoroutinefunction
from itertools import groupby
from time import monotonic
from typing import Final

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import Compacted, EtcdError, FutureRev
from etcdkit.base.host.forks import park_if_inherited
from etcdkit.client.core.failure import explain
from etcdkit.client.core.watch import Output
from etcdkit.client.deadlines import deadline_after, seconds_until
from etcdkit.client.durations import Duration, to_timeout
from etcdkit.client.errors import Closed, Unreachable
from etcdkit.client.log import logger
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import compare, range_request, txn_request, watch_request
from etcdkit.client.rpc.watch import Watcher
from etcdkit.client.space import Text, to_bytes, to_number
from etcdkit.client.sync.pages import read_pages, read_prefix
from etcdkit.client.sync.runtime import INTERRUPTS, Background, Flag, can_wait, resolve
from etcdkit.client.sync.scope import Scope
from etcdkit.client.sync.store import Store
from etcdkit.client.values import Event, KeyValue

# So often the cluster is asked for its revision, and it has so long to answer.
PROBE_INTERVAL_SECONDS: Final = 1.5
PROBE_SECONDS: Final = 3.0
# `error` is set if the mirror is not known to have been current so lately.
STALE_SECONDS: Final = 5.0
# The pause after an error.
RETRY_SECONDS: Final = 0.5
# `wait` lets the watch bring a revision for so long before it asks the cluster, which costs a pass over all keys.
ASK_SECONDS_FIRST: Final = 0.05
ASK_SECONDS_MAX: Final = 1.0
# How long a new watch may take to begin, and the first reads in a forked process wait for the present keys.
CATCH_UP_SECONDS: Final = 5.0
# The background waits as long for a page of keys, so that an outage shows even with a long client timeout. Each
# failure doubles that up to this limit, for slow links.
PAGE_SECONDS_MAX: Final = 80.0
ENDED_TEXT: Final = "the mirror is closed: read it in its block, or keep the result of snapshot()"
CLIENT_CLOSED_TEXT: Final = (
    "the mirror is closed: its client was closed, by close() or at the end of `with client`. "
    "Keep a block of the client open around that of the mirror"
)
BEHIND_TEXT: Final = (
    "the mirror has not caught up in this process or event loop. Its wait() returns when it has caught up"
)


class _OtherHistory(Exception):
    """The cluster's keys at the mirror's revision are not those of the mirror."""


class Mirror(Mapping[str, KeyValue]):
    """Reading it costs no request. Names are keys without the prefix.

    ```python
    with client.mirror("config/") as config:
        print(config["timeout"].text, len(config), "timeout" in config)
    ```

    All changes up to `revision` are in it. `error` says why it is not kept current now; then it shows its last state.
    A read raises Closed after its block or the client's `close`, and Unreachable until it has caught up after a fork.
    It may change between two reads: `snapshot()`, `items()` and `values()` give all keys at one revision.
    """

    def __init__(self, client: Store, prefix: Text, on_change: Callable[[list[Event]], object] | None = None) -> None:
        if iscoroutinefunction(on_change):
            raise TypeError("Client cannot run a coroutine function: give on_change a plain function")
        self._client = client
        self._scope = Scope(client)
        self._prefix = to_bytes(prefix)
        self._on_change = on_change
        self._in_block = threading.Lock()  # never waited for
        self._guard = threading.RLock()  # for `_found`, `revision` and `_changed`; never held while waiting
        self._found: dict[str, KeyValue] = {}
        self._changes = 0  # grows with each change of `_found`; `revision` can go back, and grows without one
        self._changed = Flag()  # is set and replaced whenever `revision` or `error` changes
        self._following: Background | None = None
        self._stopping: Background | None = None  # that of the last block, whose `on_change` may still run
        self._watcher: Watcher | None = None
        self._error: EtcdError | None = None
        self._current_at = 0.0
        self._page_seconds = CATCH_UP_SECONDS
        self._resuming: dict[int, threading.RLock] = {}  # by process id: the parent's may be held for ever
        self._catching_up: Flag | None = None  # until a resumed mirror is current; set when readers stop waiting
        self.revision = 0

    def __repr__(self) -> str:
        error = self._error or self._find_staleness()
        return describe(
            self, prefix=self._prefix, keys=len(self._found), revision=self.revision, error=error and str(error)
        )

    def __enter__(self) -> Mirror:
        if self._following is not None and self._following.home.is_gone:
            self._guard, self._in_block, self._following = threading.RLock(), threading.Lock(), None
        if not self._in_block.acquire(blocking=False):
            raise RuntimeError("the mirror is in a block already: read it as it is, or make one with client.mirror()")
        try:
            self._scope = Scope(self._client)
            revision, found = read_prefix(self._scope, self._prefix)
            with self._guard:
                self._found, self.revision, self._error = self._by_name(found), revision, None
                self._changes += 1
            self._current_at = monotonic()
            self._catching_up = None
            self._start()
        except BaseException:
            self._close_watch()  # which also ends the background
            self._following = None
            self._in_block.release()
            raise
        return self

    def __exit__(self, *exc_info: object) -> None:
        error = self._error or self._find_staleness()
        if (following := self._following) is None:
            return
        self._stopping, self._following = following, None
        try:
            if following.home.is_forked:
                self._guard = threading.RLock()
            following.stop(self._close_watch)
        except INTERRUPTS:
            following.stop(self._close_watch)
            raise
        finally:
            self._note(error)
            self._in_block.release()

    # -- reading

    def __getitem__(self, name: Text) -> KeyValue:
        with self._reading():
            return self._found[name.decode(errors="surrogateescape") if isinstance(name, bytes) else name]

    def __iter__(self) -> Iterator[str]:
        with self._reading():
            return iter(tuple(self._found))

    def __len__(self) -> int:
        with self._reading():
            return len(self._found)

    def items(self) -> ItemsView[str, KeyValue]:
        """Return names and keys; each pass over them sees one revision.

        ```python
        with client.mirror("config/") as config:
            settings = {name: found.text for name, found in config.items()}
        ```
        """
        return _Items(self)

    def values(self) -> ValuesView[KeyValue]:
        """Return the keys; each pass over them sees one revision.

        ```python
        with client.mirror("config/") as config:
            texts = [found.text for found in config.values()]
        ```
        """
        return _Values(self)

    def snapshot(self) -> dict[str, KeyValue]:
        """Return a copy of all keys at one revision.

        ```python
        with client.mirror("config/") as config:
            settings = config.snapshot()
        ```
        """
        with self._reading():
            return dict(self._found)

    @property
    def error(self) -> EtcdError | None:
        """Why it is not current now; after its block, why it was not at the end."""
        with suppress(RuntimeError):  # it has not begun
            self._keep_following()
            self._wait_caught_up()
        return self._error or self._find_staleness()

    @error.setter
    def error(self, error: EtcdError | None) -> None:
        self._error = error

    def _find_staleness(self) -> EtcdError | None:
        if self._following is None or monotonic() < self._current_at + STALE_SECONDS:
            return None
        return Unreachable(
            f"the mirror is more than {STALE_SECONDS:.0f} s behind: a member hangs, or on_change is slow"
        )

    def wait(self, revision: int, timeout: Duration | None = None) -> None:
        """Return when all changes up to `revision` are in it. Raise TimeoutError after so many seconds, and Closed.

        ```python
        with client.mirror("config/") as config:
            config.wait(client.put("config/timeout", "60"), timeout=60)
            assert config["timeout"].text == "60"
        ```
        """
        to_number(revision, "the revision (that of a deletion comes from client.remove)")
        deadline = deadline_after(to_timeout(timeout))
        pause = ASK_SECONDS_FIRST
        while True:
            self._keep_following()
            with self._guard:
                if self.revision >= revision and self._catching_up is None:
                    return
                changed, error, following = self._changed, self._error, self._following
            if following is None or isinstance(error, Closed):
                raise Closed(ENDED_TEXT)
            if following.is_caller:
                raise RuntimeError("the mirror takes no changes while on_change runs: wait somewhere else")
            left = seconds_until(deadline)
            if left == 0:
                raise TimeoutError(f"the mirror is at revision {self.revision}" + (f": {error}" if error else ""))
            if not changed.wait_for(min(pause, left or pause)) and error is None:
                self._skip_quiet_revisions(min(PROBE_SECONDS, left or PROBE_SECONDS))
                pause = min(2 * pause, ASK_SECONDS_MAX)

    def _reading(self) -> threading.RLock:
        """Return the guard. Raise Closed or Unreachable if nothing keeps the mirror current."""
        self._keep_following()
        self._wait_caught_up()
        following = self._following
        if following is None or self._scope.is_closed:
            last = following or self._stopping
            if last is None or not last.is_caller:  # `on_change` may still run during a regular shutdown
                raise Closed(ENDED_TEXT if following is None else CLIENT_CLOSED_TEXT)
        elif self._catching_up is not None:
            raise Unreachable(BEHIND_TEXT)
        return self._guard

    def _wait_caught_up(self) -> None:
        catching_up, following = self._catching_up, self._following
        if catching_up is not None and following is not None and not following.is_caller and can_wait():
            catching_up.block_for(CATCH_UP_SECONDS)

    def _keep_following(self) -> None:
        """Make sure that there is something to read, and that it is followed."""
        if not self.revision:
            raise RuntimeError("the mirror has not begun: read it in the block of client.mirror(prefix)")
        following = self._following
        if following is not None and following.home.is_gone:
            self._resume()

    def _resume(self) -> None:
        """Go on in a forked process, or in the next event loop. Of several callers, only the first one does that."""
        with self._resuming.setdefault(os.getpid(), threading.RLock()):
            old = self._following
            if old is not None and old.home.is_gone:
                self._follow_here()

    def _follow_here(self) -> None:
        self._guard, self._changed = threading.RLock(), Flag()  # a thread of the parent may have held the guard
        self._error = Unreachable("the mirror has not yet caught up in this process or event loop")
        self._catching_up = catching_up = Flag()
        catching_up.expires_at = monotonic() + CATCH_UP_SECONDS
        if can_wait():  # otherwise no background work can run, and the next reader tries again
            self._scope = Scope(self._client)
            self._start()

    def _skip_quiet_revisions(self, seconds: float) -> None:
        """Revisions that changed only other keys never come by the watch. Go on to the newest if nothing differs."""
        with self._guard:
            revision, count = self.revision, len(self._found)
        first, end = self._scope.space.prefix(self._prefix)
        none_written = compare("mod", first, "<", revision + 1)
        none_written.range_end = end
        request = txn_request([none_written], [range_request(first, range_end=end, count_only=True)])
        try:
            answer = self._scope.call(method.KV_TXN_READ, request, timeout=seconds)
        except EtcdError:
            return  # the background tells it in `error`
        if answer.succeeded and answer.responses[0].response_range.count == count:
            with self._guard:
                if self.revision == revision:
                    self.revision = max(revision, answer.header.revision)

    # -- following

    def _start(self) -> None:
        self._open_watch()  # at once, so that the end of the client ends it
        self._following = Background(self._follow, f"mirror {self._prefix!r}")
        self._following.start()

    def _open_watch(self) -> Watcher:
        first, end = self._scope.space.prefix(self._prefix)
        self._watcher = self._scope.open_watch(watch_request(first, range_end=end, start_revision=self.revision + 1))
        self._watcher.supervise()
        return self._watcher

    def _close_watch(self) -> None:
        if self._watcher is not None:
            self._watcher.close()

    def _follow(self, stopping: Flag) -> None:
        watcher = self._watcher
        assert watcher is not None
        is_outdated = False
        try:
            while not (stopping.is_set() or watcher.is_closed or self._scope.is_closed):
                try:
                    if is_outdated or self._error is not None:
                        self._read_again(stopping)
                        is_outdated, refusal = False, None
                    else:
                        refusal = self._take_changes(watcher, stopping)
                    if stopping.is_set() or (watcher.is_closed and refusal is None):
                        break
                    watcher.close()
                    watcher = self._open_watch()
                    if refusal is not None:
                        raise refusal
                except Compacted, FutureRev, _OtherHistory:
                    is_outdated = True
                except EtcdError as error:
                    if not (stopping.is_set() or watcher.is_closed or self._scope.is_closed):
                        self._note(explain(error))
                        self._page_seconds = min(2 * self._page_seconds, PAGE_SECONDS_MAX)
                        stopping.wait_for(RETRY_SECONDS)
            if not stopping.is_set():
                self._note(Closed(ENDED_TEXT))
        finally:
            watcher.close()

    def _take_changes(self, watcher: Watcher, stopping: Flag) -> EtcdError | None:
        """Follow one stream until the history is in doubt. Return the error if the cluster has ended the watch."""
        watcher.start(CATCH_UP_SECONDS)
        is_connected = True
        if not watcher.is_closed:
            self._check_history()
        asked_at = self._current_at
        # A revision that the mirror has yet to reach, and when the cluster had it.
        goal: tuple[int, float] | None = None
        progress = 0
        while not stopping.is_set():
            if goal is not None and max(self.revision, progress) >= goal[0]:
                self._current_at, goal = goal[1], None
            if monotonic() >= asked_at + PROBE_INTERVAL_SECONDS:
                asked_at = monotonic()
                if (newest := self._probe(watcher, is_connected, is_overdue=goal is not None)) is None:
                    return None
                goal = goal or (newest, asked_at)
                if self.revision >= newest:
                    self._current_at, goal = asked_at, None
            try:
                update = watcher.next_update(max(asked_at + PROBE_INTERVAL_SECONDS - monotonic(), ASK_SECONDS_FIRST))
            except TimeoutError:
                continue
            if update.kind in (Output.RECONNECTED, Output.ENDED):
                return update.error
            if update.kind is Output.DISCONNECTED:
                is_connected = False
            elif update.kind is Output.PROGRESS:
                progress = update.response.header.revision
            events = self._scope.space.events(update.response.events)
            for revision, changes in groupby(events, lambda event: event.kv.mod_revision):
                self._take(list(changes), revision, stopping)
        return None

    def _probe(self, watcher: Watcher, is_connected: bool, *, is_overdue: bool) -> int | None:
        """Return the cluster's revision, or None if it has gone back. Raise EtcdError if it does not answer."""
        known = self.revision
        request = range_request(self._scope.space.prefix(self._prefix)[0], count_only=True)
        newest = (self._scope.call(method.KV_RANGE, request, timeout=PROBE_SECONDS)).header.revision
        if newest > known and is_overdue:  # etcd's gRPC proxy does not answer progress requests
            self._skip_quiet_revisions(PROBE_SECONDS)
        elif newest > known and is_connected:
            with suppress(EtcdError):  # the next read notices it
                watcher.request_progress()
        return newest if newest >= known else None

    def _check_history(self) -> None:
        """Raise if the cluster has other keys at `revision`, or has not that revision."""
        with self._guard:
            revision, own = self.revision, dict(self._found)
        first, end = self._scope.space.prefix(self._prefix)
        request = range_request(first, range_end=end, revision=revision)
        count, is_known = 0, True
        for answer in read_pages(self._scope, request, timeout=self._page_seconds):
            page = self._by_name(self._scope.space.kvs(answer.kvs))
            count += len(page)
            is_known = is_known and page.items() <= own.items()
        if not is_known or count != len(own):
            raise _OtherHistory
        self._page_seconds = CATCH_UP_SECONDS

    def _read_again(self, stopping: Flag) -> None:
        """Take the present keys, and report the difference as one step."""
        own = self._found  # only this background changes it
        revision, found = read_prefix(self._scope, self._prefix, timeout=self._page_seconds)
        now = self._by_name(found)
        if stopping.is_set():
            return
        with self._guard:
            self._found, self.revision, self._current_at = now, revision, monotonic()
            self._changes += 1
        self._note(None)
        gone = (kv for name, kv in own.items() if name not in now)
        self._tell(
            [Event(KeyValue(kv.key, b"", 0, revision, 0, 0), True, kv) for kv in gone]
            + [Event(kv, False, own.get(name)) for name, kv in now.items() if own.get(name) != kv]
        )

    def _take(self, events: list[Event], revision: int, stopping: Flag) -> None:
        """Take the changes of one transaction."""
        with self._guard:
            if stopping.is_set():
                return
            # Otherwise `wait` has gone beyond them, because later changes have undone them.
            if revision > self.revision:
                events = [self._apply(event) for event in events]
                self.revision = revision
                self._changes += 1
        self._note(None)
        self._tell(events)

    def _apply(self, event: Event) -> Event:
        """Return the event with the key as it was before."""
        (name,) = self._by_name((event.kv,))
        previous = self._found.get(name)
        if event.is_delete:
            self._found.pop(name, None)
        else:
            self._found[name] = event.kv
        return Event(event.kv, event.is_delete, previous)

    def _tell(self, events: list[Event]) -> None:
        if self._on_change is not None and events:
            try:
                resolve(self._on_change(events))
            except Exception:
                logger().exception("on_change of the mirror of %r has failed", self._prefix)
            park_if_inherited()

    def _note(self, error: EtcdError | None) -> None:
        """Set `error`, and wake those who wait."""
        if error is None and self._error is not None:
            logger().info("the mirror of %r is current again", self._prefix)
        elif error is not None and self._error is None and not isinstance(error, Closed):
            logger().warning("the mirror of %r is not kept current: %s", self._prefix, error)
        with self._guard:
            changed, self._changed, self._error = self._changed, Flag(), error
            catching_up = self._catching_up
            if error is None:
                self._catching_up = None
        changed.set()
        if catching_up is not None:
            catching_up.set()

    def _by_name(self, found: Iterable[KeyValue]) -> dict[str, KeyValue]:
        start = len(self._prefix)
        return {kv.key[start:].decode("utf-8", "surrogateescape"): kv for kv in found}


class _Items(ItemsView[str, KeyValue]):
    _mapping: Mirror

    def __iter__(self) -> Iterator[tuple[str, KeyValue]]:
        return iter(self._mapping.snapshot().items())


class _Values(ValuesView[KeyValue]):
    _mapping: Mirror

    def __iter__(self) -> Iterator[KeyValue]:
        return iter(self._mapping.snapshot().values())
