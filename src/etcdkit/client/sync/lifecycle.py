# Generated from client/aio/lifecycle.py by tools/generate_sync_client.py. Do not edit.
"""What `close` does to the operations that are running.

A closed client connects again for its next request. So an operation with several requests must notice a `close` between
two of them. Its clean-up may still revoke a lease, and `close` waits for that.

Each event loop closes only its own connections, so the requests of other loops go on. Waits end in all of them.
"""

from __future__ import annotations

from time import monotonic
from typing import Final

from etcdkit.client.sync.runtime import current_caller, current_home, sleep

# The end of a block waits so long for the revocation, enough to ask three members; the background does the rest.
END_SECONDS: Final = 5.0
LOOK_SECONDS: Final = 0.005


class Lifecycle:
    """Of one client."""

    def __init__(self) -> None:
        self.closings = 0
        self.closed_at: dict[int, int] = {}  # `closings`, by the hash of a home: the home would keep its loop alive
        # Home and caller of all that `close` waits for. Entries leave with a plain `pop`, before which no signal
        # handler can run.
        self.unsettled: dict[object, tuple[object, object]] = {}
        self.transactions: dict[object, object] = {}  # the caller of each running `update` or `transact`

    def note_transaction(self, ticket: object) -> None:
        self.transactions[ticket] = current_caller()

    def is_caller_in_transaction(self) -> bool:
        return current_caller() in self.transactions.copy().values()

    def note_unsettled(self, ticket: object) -> None:
        self.unsettled[ticket] = current_home(), current_caller()

    def close(self) -> list[object]:
        """Return the tickets for which the caller can wait. A signal handler cannot wait for its own thread."""
        self.closings += 1
        self.closed_at[hash(current_home())] = self.closings
        entries = self.unsettled.copy().items()
        return [ticket for ticket, (home, caller) in entries if home == current_home() and caller != current_caller()]

    def wait_settled(self, tickets: list[object]) -> None:
        deadline = monotonic() + END_SECONDS
        while any(ticket in self.unsettled for ticket in tickets) and monotonic() < deadline:
            sleep(LOOK_SECONDS)
