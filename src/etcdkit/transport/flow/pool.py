"""A pool: one part of the memory budget. Each connection has an account in it.

    account.claim(size, on_granted)   asks for bytes before they are allocated; it may have to wait
    account.add(size)                 counts bytes that exist already; it never fails, and may overdraw the pool

A claim is granted if one of these holds:
  1. At most half of the pool is in use. Its size does not matter, so a request larger than the budget runs, too.
  2. The account stays within a small minimum.
  3. As much stays free as the account then holds. So a connection cannot take everything, and large claims leave room
     for smaller ones.
  4. It is the next in turn, others have overtaken it for long, and the pool is not overdrawn. So none starves.

Waiting claims are served in turn. Each connection has a queue for each order of magnitude, so its small calls do not
wait behind all its large ones. Apart from the minimums, grants exceed the pool's limit by at most one claim. A call
that waits must hold nothing of the same pool, or two calls could wait for each other.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from typing import Final

# Rule 4 applies once others have got so many times the size of the claim.
OVERTAKEN_TIMES: Final = 16
# Grants in one turn of the event loop, which take about a millisecond.
GRANTS_AT_ONCE_MAX: Final = 256

CallSoon = Callable[[Callable[[], None]], object]


def _ignore_grant() -> None:
    """The callback of a claim that does not wait."""


class Pool:
    """The bytes of one kind, for all connections."""

    def __init__(
        self, kind: str, limit_bytes: int, call_soon: CallSoon, *, minimum_bytes: int, overdraft_bytes: int
    ) -> None:
        self.kind: Final = kind
        self.limit_bytes = limit_bytes
        self.minimum_bytes: Final = minimum_bytes
        self.used_bytes = 0  # Invariant: the sum over `accounts`.
        self.accounts: dict[Account, None] = {}  # Invariant: those that hold any bytes.
        self.waiting_count = 0
        self.waiting_bytes = 0
        self.waited_total = 0
        self.shed_total = 0
        self.overdraft_bytes = overdraft_bytes
        self._call_soon = call_soon
        # Invariant: no queue is empty.
        self._queues: OrderedDict[tuple[Account, int], OrderedDict[Claim, None]] = OrderedDict()
        self._is_serve_due = False
        self._overtaken_bytes = 0  # granted since the first of `_queues` became the first
        self._borrower: Account | None = None  # the largest account, if it has held more than half of the pool
        self._largest_message_bytes = 0  # since the pool became tight
        self._pieces: dict[int, _Piece] = {}  # by the id of the bytes object
        self._shared = Account(self, "")

    @property
    def is_tight(self) -> bool:
        """Whether claims may have to wait."""
        return 2 * self.used_bytes > self.limit_bytes

    @property
    def is_exhausted(self) -> bool:
        """Whether bytes that could not wait have used up the overdraft. One message may have any size."""
        return self.used_bytes - self._largest_message_bytes > self.limit_bytes + self.overdraft_bytes

    def allows(self, account: Account, size: int) -> bool:
        """Return whether one of the rules 1 to 3 holds."""
        if not self.is_tight or account.used_bytes + size <= self.minimum_bytes:
            return True
        free_bytes = self.limit_bytes - self.used_bytes - size
        if self._borrower is not None:  # a huge response on a slow link must not stop all other connections
            free_bytes += max(self._borrower.used_bytes - self.limit_bytes // 2, 0)
        return account.used_bytes + size <= free_bytes

    def maybe_shed(self, account: Account, size: int) -> bool:
        """Return whether a call must be ended instead of adding `size` bytes that cannot wait: the last resort."""
        self._largest_message_bytes = max(self._largest_message_bytes, size) if self.is_tight else size
        if not self.is_exhausted or account.used_bytes + size <= self.minimum_bytes:
            return False
        if account.used_bytes + size <= self.limit_bytes // len(self.accounts):
            return False
        self.shed_total += 1
        return True

    def resize(self, limit_bytes: int) -> None:
        self.limit_bytes = limit_bytes
        self._serve_soon()

    def add(self, account: Account, size: int) -> None:
        if not size:
            return
        if not account.used_bytes:
            self.accounts[account] = None
        account.used_bytes += size
        self.used_bytes += size
        assert account.used_bytes >= 0, f"{self.kind}: more was released than taken"
        if not account.used_bytes:
            del self.accounts[account]
        if size < 0:
            self._serve_soon()
        elif 2 * account.used_bytes > self.limit_bytes:
            if self._borrower is None or account.used_bytes > self._borrower.used_bytes:
                self._borrower = account

    # -- pieces that several streams may send, such as a watch event

    def hold_piece(self, account: Account, piece: bytes) -> None:
        """Count a piece once, however many streams hold it. The caller keeps it alive until `drop_piece`."""
        known = self._pieces.get(id(piece))
        if known is None:
            self._pieces[id(piece)] = _Piece(account)
            self.add(account, len(piece))
            return
        known.holders += 1
        if known.payer is not account and known.payer is not self._shared:
            self.add(known.payer, -len(piece))
            self.add(self._shared, len(piece))
            known.payer = self._shared

    def drop_piece(self, piece: bytes) -> None:
        known = self._pieces[id(piece)]
        known.holders -= 1
        if not known.holders:
            del self._pieces[id(piece)]
            self.add(known.payer, -len(piece))

    # -- claims

    def maybe_grant(self, claim: Claim) -> bool:
        """Grant a new claim if the rules allow it. Bytes that were just released go to the waiting claims first."""
        if self._is_serve_due and claim.account.used_bytes + claim.size > self.minimum_bytes:
            return False
        if not self.allows(claim.account, claim.size):
            return False
        self.grant(claim)
        return True

    def grant(self, claim: Claim) -> None:
        claim.is_granted = True
        self.add(claim.account, claim.size)
        if self.waiting_count:
            self._overtaken_bytes += claim.size

    def enqueue(self, claim: Claim, on_granted: Callable[[], object]) -> None:
        self._queues.setdefault(claim.queue_key, OrderedDict())[claim] = None
        claim.is_waiting = True
        claim.on_granted = on_granted
        self.waiting_count += 1
        self.waiting_bytes += claim.size
        self.waited_total += 1

    def withdraw(self, claim: Claim) -> None:
        self._dequeue(claim)
        self._serve_soon()

    def _dequeue(self, claim: Claim) -> None:
        queue = self._queues[claim.queue_key]
        if claim is self._get_next():
            self._overtaken_bytes = 0
        del queue[claim]
        if not queue:
            del self._queues[claim.queue_key]
        claim.is_waiting = False
        claim.on_granted = _ignore_grant  # no reference cycle stays
        self.waiting_count -= 1
        self.waiting_bytes -= claim.size

    def _get_next(self) -> Claim:
        return next(iter(self._queues[next(iter(self._queues))]))

    def _is_overdue(self, claim: Claim) -> bool:
        """Return whether rule 4 holds."""
        if self._overtaken_bytes < OVERTAKEN_TIMES * min(claim.size, self.limit_bytes):
            return False
        return self.used_bytes <= self.limit_bytes and claim is self._get_next()

    def _serve_soon(self) -> None:
        """Not at once: bytes are released in places where no handler may run."""
        if self.waiting_count and not self._is_serve_due:
            self._is_serve_due = True
            self._call_soon(self._serve)

    def _serve(self) -> None:
        self._is_serve_due = False
        granted: list[tuple[Claim, Callable[[], object]]] = []
        turns = list(self._queues)
        for key in turns:  # a queue that was served is appended for another turn
            claim = next(iter(self._queues[key]))
            if not (self.allows(claim.account, claim.size) or self._is_overdue(claim)):
                continue
            granted.append((claim, claim.on_granted))
            self.grant(claim)
            self._dequeue(claim)
            if key in self._queues:
                self._queues.move_to_end(key)
                turns.append(key)
            if len(granted) == GRANTS_AT_ONCE_MAX:
                self._serve_soon()
                break
        for claim, on_granted in granted:
            if claim.is_granted:  # an earlier callback may have released it
                on_granted()


class Account:
    """What one connection holds of one pool."""

    def __init__(self, pool: Pool, peer: str) -> None:
        self.pool: Final = pool
        self.peer: Final = peer
        self.used_bytes = 0

    def allows(self, size: int) -> bool:
        return self.pool.allows(self, size)

    def add(self, size: int) -> None:
        """Count bytes that exist already; a negative size releases them."""
        self.pool.add(self, size)

    def take(self, size: int) -> Claim:
        """As `add`; the claim releases the bytes."""
        claim = Claim(self, size)
        self.pool.grant(claim)
        return claim

    def try_claim(self, size: int) -> Claim | None:
        """Return a granted claim, or None if it would have to wait."""
        claim = Claim(self, size)
        return claim if self.pool.maybe_grant(claim) else None

    def claim(self, size: int, on_granted: Callable[[], object]) -> Claim:
        """Ask for bytes. Unless the claim `is_granted` at once, `on_granted` is called in a later turn."""
        claim = Claim(self, size)
        if not self.pool.maybe_grant(claim):
            self.pool.enqueue(claim, on_granted)
        return claim


class Claim:
    """Bytes that a call holds, or waits for."""

    def __init__(self, account: Account, size: int) -> None:
        self.account: Final = account
        self.size: Final = size
        self.is_granted = False
        self.is_waiting = False
        self.on_granted: Callable[[], object] = _ignore_grant

    @property
    def queue_key(self) -> tuple[Account, int]:
        return self.account, self.size.bit_length() // 3

    def release(self) -> None:
        """Return the bytes, or stop waiting. A second call does nothing."""
        if self.is_granted:
            self.is_granted = False
            self.account.add(-self.size)
        elif self.is_waiting:
            self.account.pool.withdraw(self)


class _Piece:
    def __init__(self, payer: Account) -> None:
        self.payer = payer
        self.holders = 1
