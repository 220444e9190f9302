# Generated from client/aio/watch.py by tools/generate_sync_client.py. Do not edit.
"""A watch: the changes of a key or of all keys with a prefix, in order.

A signal handler may raise at any line of a read, and the program may catch that and read on. The layers below may then
have dropped a response, so the watcher is replaced by one that starts after the last change that was kept.
"""

import threading
from collections import deque
from collections.abc import Generator, Iterator
from contextlib import contextmanager

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import EtcdError
from etcdkit.client.core.failure import explain
from etcdkit.client.core.watch import Output
from etcdkit.client.deadlines import deadline_after, seconds_until
from etcdkit.client.durations import Duration, to_timeout
from etcdkit.client.errors import Closed
from etcdkit.client.rpc.method import USE_DEFAULT
from etcdkit.client.rpc.watch import Watcher
from etcdkit.client.space import Space
from etcdkit.client.sync.runtime import EXPECTED_ERRORS, Home
from etcdkit.client.sync.store import Store
from etcdkit.client.sync.turns import Turns
from etcdkit.client.values import Event


class Watch:
    """Yields each change once, without a gap, whatever happens to connections and members.

    ```python
    with client.watch(prefix="config/") as changes:
        client.put("config/timeout", "30")
        for change in changes:
            print(change.kv.name, "deleted" if change.is_delete else change.kv.text)
            break
    ```

    In the block the watch is active: no change after its begin is missed. Iteration raises Compacted if the cluster has
    removed changes that were not read yet, and its subclass Restored if the cluster went back; then read the keys again
    and watch from that revision on. It ends when the watch or its client is closed. If several read it, each change
    goes to one of them.

    `revision` is where to go on later: a watch with `since=revision + 1` misses nothing. In the middle of a transaction
    it is the revision before, so that such a watch repeats the transaction.
    """

    def __init__(self, watcher: Watcher, space: Space, client: Store | None = None, *, resumes: bool = True) -> None:
        if client is not None:
            watcher.supervise()
        self._watcher = watcher
        self._client = client
        self._space = space
        self._resumes = resumes or client is None
        self._home = Home()
        self._turns = Turns()  # for the use of the watcher
        # For `_events` together with `revision`. Never held while waiting; reentrant for signal handlers.
        self._guard = threading.RLock()
        self._events: deque[Event] = deque()
        self._has_begun = False
        self._was_interrupted = False
        self._is_entered = False
        self._is_closed = False
        self._end: EtcdError | None = None  # why the cluster has ended it
        # Invariant: all changes up to it were read, so a watch with `since=revision + 1` misses none.
        self.revision = watcher.revision

    def __repr__(self) -> str:
        key = self._watcher.state.key.removeprefix(self._space.namespace)
        return describe(self, key=key, revision=self.revision, closed=self._is_closed or self._watcher.is_closed)

    def __enter__(self) -> Watch:
        self._check_home()
        if self._is_closed or (self._watcher.is_closed and self._end is None):
            raise Closed("the watch is closed: make a new one with client.watch(..., since=watch.revision + 1)")
        if self._is_entered:
            raise RuntimeError("the watch is in a block already: read it there, or make a new one with client.watch()")
        self._is_entered = True
        try:
            with self._using_watcher():
                self._begin()
        except BaseException:
            self._is_entered = False
            raise
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def __iter__(self) -> Iterator[Event]:
        self._check_home()
        while True:
            try:
                event = self._take() or self.read()
            except Closed:
                return
            yield event

    def read(self, timeout: Duration | None = None) -> Event:
        """Return the next change. Raise TimeoutError if none comes in so many seconds, and Closed after `close`.

        ```python
        revision = client.put("price", "12")
        with client.watch("price", since=revision) as changes:
            change = changes.read(timeout=60)
        ```
        """
        deadline = deadline_after(to_timeout(timeout))
        self._check_home()
        while (event := self._take()) is None:
            self._fill(deadline)
        return event

    def _take(self) -> Event | None:
        """Return the next change, if it has arrived."""
        if self._home.is_forked:
            self._check_home()
        if self._is_closed:
            raise Closed
        events, taken = self._events, None
        try:
            with self._guard:
                if not events:
                    return None
                # No signal handler runs between these two lines, but one may run at the end of `popleft()`.
                taken = events[0]
                del events[0]
                revision = taken.kv.mod_revision
                # The changes of a transaction share a revision, and arrive together.
                self.revision = revision - 1 if events and events[0].kv.mod_revision == revision else revision
        except BaseException:
            if taken is not None:
                with self._guard:
                    events.appendleft(taken)
                    self.revision = taken.kv.mod_revision - 1
            raise
        return taken

    def _fill(self, deadline: float | None) -> None:
        """Wait until changes have arrived. Another reader may take them first."""
        ticket = object()
        try:
            try:
                if not self._turns.take(seconds_until(deadline), ticket):
                    raise TimeoutError("another reader has waited for the next change all the time")
                if not (self._events or self._is_closed):
                    with self._using_watcher():
                        self._wait_events(deadline)
            finally:
                self._turns.leave(ticket)
        except BaseException:
            self._turns.leave(ticket)  # the first call may be what was interrupted
            raise

    @contextmanager
    def _using_watcher(self) -> Generator[None]:
        if self._was_interrupted:
            self._replace_watcher()
        try:
            yield
        except EXPECTED_ERRORS:
            raise
        except BaseException:
            self._was_interrupted = True
            raise

    def _replace_watcher(self) -> None:
        old = self._watcher
        if old.is_closed:
            raise old.state.error or Closed
        if self._client is None or not self._resumes:
            raise EtcdError("a read was interrupted: make a new watch with client.watch(..., since=watch.revision + 1)")
        with self._guard:
            kept = self._events[-1].kv.mod_revision if self._events else self.revision
        new = self._client.open_watch(old.state.request_after(kept))
        new.supervise(old.state.newest)
        self._watcher = new
        if old.is_closed:  # by another thread, just now
            new.close()
        old.close()
        self._was_interrupted = False

    def _wait_events(self, deadline: float | None) -> None:
        if deadline is None:
            self._begin()
        while not self._events:
            self._receive(seconds_until(deadline))

    def _receive(self, seconds: float | None) -> None:
        """Wait for the next response, and keep its changes."""
        if self._end is not None:
            raise self._end
        try:
            update = self._watcher.next_update(seconds)
        except TimeoutError:
            self._note_start()
            raise
        except EtcdError as error:
            raise explain(error) from None
        if update.kind is Output.ENDED:
            self._end = update.error
            self._watcher.close()
            raise self._end or Closed
        if update.error is not None and not self._resumes:
            raise explain(update.error)
        self._events.extend(self._space.events(update.response.events))  # all or none
        self._note_start()

    def _note_start(self) -> None:
        """A watch "from now" learns from the cluster which revision that is, and a quiet one how far it has come."""
        with self._guard:
            if not self._events:
                self.revision = max(self._watcher.revision, self.revision)

    def _check_home(self) -> None:
        if self._home.is_here:
            return
        if self._home.is_forked:
            raise EtcdError("the watch belongs to the parent process: make a new one with client.watch()")
        raise RuntimeError("the watch belongs to another event loop: make a new one with client.watch()")

    def _begin(self) -> None:
        """Wait until the cluster watches. Raise Unreachable if that takes longer than the timeout."""
        if self._has_begun:
            return
        try:
            self._watcher.start(USE_DEFAULT)
        except EtcdError as error:
            raise explain(error) from None
        self._has_begun = True
        self._note_start()

    def close(self) -> None:
        """End the watch, as the end of its block does.

        ```python
        changes = client.watch("price")
        changes.close()
        ```
        """
        self._is_closed = True
        self._home.call(self._watcher.close)
