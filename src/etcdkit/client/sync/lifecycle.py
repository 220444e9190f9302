# Generated from client/aio/lifecycle.py by tools/generate_sync_client.py. Do not edit.
"""When a client closes, and what that ends.

Rules
  1. `close` ends the calls that began before it, and nothing else. A later call connects again, even while that `close`
     is still running. A call with several requests counts as one (`scope`).
  2. A block of the client closes it only if no other block is open, in any thread or task. Each event loop counts its
     own blocks, and closes its own connections.
  3. Held leases, locks and registrations belong to their own blocks. No `close` disturbs their renewal or their release
     (`keeper`).
  4. `close` waits for clean-up only where waiting is possible. Elsewhere it neither raises nor hangs. A subclass may
     extend it.

What follows from them
  * `election.run` is a call. Its leadership has no block of the program's, so `close` ends it.
  * A block in the function of `update`, `transact` or `election.run` counts as nested.
  * After a `close`, renewals and releases use other connections, and bypass the methods of a subclass.
  * A `close` in another event loop ends only waits. A `client.rpc` that was saved before a `close` stays closed.
  * `close` returns at once in a signal handler under gevent or eventlet, and at the interpreter's exit. A forked
    process does not wait for its parent's waiters.
  * If an event loop is closed while a task is in a block of the client, the garbage collector ends that block later.
    This can close the client in the loop that runs then. So end all tasks first, as `asyncio.run` does.
  * A release that no member answers goes on in the background after 5 seconds. The next `close` limits that to about 5
    more; the key then stays for its TTL. So it may at the interpreter's exit, if a new connection needs an import.

There is no mutex: a signal handler, a forked process or the interpreter's exit could find it taken for ever.
"""

from collections.abc import Callable
from contextlib import suppress
from time import monotonic
from typing import Final

from etcdkit.client.sync.runtime import can_wait, current_caller, current_home, sleep

# The end of a block waits so long for the revocation, enough to ask three members; the background does the rest.
END_SECONDS: Final = 5.0
LOOK_SECONDS: Final = 0.005


class Lifecycle:
    """Of one client."""

    def __init__(self) -> None:
        self.closings = 0  # what has begun at a smaller count has begun before a `close`
        self.closed_at: dict[int, int] = {}  # `closings`, by the hash of a home, which a later event loop may reuse
        self.waits_ended_at = 0  # `closings` when the waits of all event loops were last ended
        self._blocks: list[object] = []  # the home of each open block
        self.leaving: set[object] = set()  # the callers whose `close` comes from the end of a block
        # Home, caller and `closings` of all that `close` waits for. Entries leave with a plain `pop`, before which no
        # signal handler can run.
        self.unsettled: dict[object, tuple[object, object, int]] = {}
        self.callbacks: dict[object, object] = {}  # the caller of each running `update`, `transact` or leader's work
        self.wakers: dict[object, Callable[[], None]] = {}  # for waits that have no connection which `close` could end

    def enter_block(self) -> None:
        self._blocks.append(current_home())

    def leave_block(self) -> bool:
        """Return whether it was the last one. A block in one of the `callbacks` counts as nested."""
        with suppress(ValueError):  # it began in the parent process, or in another event loop
            self._blocks.remove(current_home())
        return current_home() not in self._blocks and current_caller() not in self.callbacks.copy().values()

    def note_callback(self, ticket: object) -> None:
        self.callbacks[ticket] = current_caller()

    def note_unsettled(self, ticket: object) -> None:
        self.unsettled[ticket] = current_home(), current_caller(), self.closings

    def is_closed_since(self, closings: int) -> bool:
        """Return whether the caller's connections were closed after that count. Other event loops have their own."""
        return self.closed_at.get(hash(current_home()), 0) > closings

    def maybe_close(self) -> bool:
        """Separate the earlier calls from the later ones, unless a new block has begun since the last one ended."""
        home = current_home()
        key = hash(home)
        spared = self._blocks if current_caller() in self.leaving else []
        # No function is called until the counts are set, so Python runs no other thread or signal handler in between.
        if home in spared:
            return False
        self.closings += 1
        self.closed_at[key] = self.closings
        if not spared:
            self.waits_ended_at = self.closings
        for wake in self.wakers.copy().values():
            wake()
        return True

    def wait_settled(self) -> None:
        """Wait for the clean-up of the calls that were ended. A signal handler cannot wait for its own thread."""
        deadline, closed_at = monotonic() + END_SECONDS, self.closed_at[hash(current_home())]
        for ticket, (home, caller, began_at) in self.unsettled.copy().items():
            if began_at < closed_at and home == current_home() and caller != current_caller() and can_wait():
                while ticket in self.unsettled and monotonic() < deadline:
                    sleep(LOOK_SECONDS)
