"""A pool is one part of the memory budget. Each connection has an account in it, and all pools share one reserve.

    account.claim(size, on_granted)   asks for bytes before they are allocated; it may have to wait
    account.add(size)                 counts bytes that exist already; it never fails

    |  first half  |  borrowed from the reserve  |  second half  |
    '---------------- open room -----------------'--- headroom --'

For a new claim, the first of rules 1 to 10 that applies decides; if none does, it waits. Whenever bytes are released,
waiting claims are tried in turn, with rules 2 to 11. `maybe_grant` has rule 1, `allows` has rules 2 to 10, and
`_is_overdue` has rule 11. Each ends with the load that needs it, and a word for `pytest tests/unit/transport/flow -k`.

  1.  Bytes were just released, others wait, and rule 3 does not apply. The claim waits.
      New calls would take all that is released (`before_new_claims`).
  2.  The pool is empty. The claim is granted.
      Another kind of call has taken the reserve (`an_empty_pool`).
  3.  The connection stays within 32 KiB. Not in `proposals`. The claim is granted.
      Small calls beside any flood (`has_a_minimum`).
  4.  The connection is prompt: its last timed gRPC message of at least 512 KiB took less than a second. It stays within
      a quarter of the pool, and no other one uses this rule. The claim is granted.
      A fast client among slow ones whose calls are as large (`prompt_clients`).
  5.  The pool may borrow, and only streams have exhausted the reserve. At most half of the pool is in use. The claim is
      granted.
      Reads and uploads beside a huge watch event (`huge_watch_event`).
  6.  The pool may borrow, and the reserve is exhausted: less than an eighth of the budget is free. The claim waits,
      unless rule 9 applies and it needs at most a third of the free memory.
      A burst of responses that cannot wait (`conflicts_of_an_api_server`).
  7.  At most half of the pool is in use. The claim is granted, with any size.
      A list that is larger than the budget (`half_empty_pool`).
  8.  It fits into the open part. The claim is granted.
      Slow clients, while there is memory to spare (`whole_open_room`).
  9.  It is small: it leaves twice its size of the headroom free. One connection gets at most half of the headroom. The
      claim is granted.
      Pages beside a flood of lists (`room_for_smaller_claims`).
  10. The pool may borrow, half of the headroom is free, and the claim needs at most half of the free memory. It is its
      connection's only one, or has a quarter of the pool's size while the connection's others have been smaller. If an
      oversized message is unread, the claim is at least twice as large. The claim is granted.
      A list beside a flood of pages (`passes_a_flood_of_pages`).
  11. It is next in turn, and others have overtaken it by 16 times its size, or the pool's if that is less. The pool has
      no oversized message. It is within its share, or within its loan while the claim fits into the free memory. The
      claim is granted, even against rule 6.
      Endless smaller claims (`do_not_starve`).

A granted message is oversized if it meets none of rules 4, 8 and 9, and exceeds 32 KiB.

What does not fit of one message is the pool's excess. It takes no headroom, so a huge response stops no small one.

Waiting claims are served in turn. Each connection has a queue for each order of magnitude, so its small calls do not
wait behind all its large ones. A call that waits must hold nothing of the same pool, or two calls could wait for each
other.
"""

from collections import OrderedDict
from collections.abc import Callable
from typing import Final

from etcdkit.transport.flow.reserve import PoolUsage, Reserve

# Rule 11 applies once others have got so many times the size of the claim.
OVERTAKEN_TIMES: Final = 16
# Grants in one turn of the event loop, which take about a millisecond.
GRANTS_AT_ONCE_MAX: Final = 256

type CallSoon = Callable[[Callable[[], None]], object]


def _ignore_grant() -> None:
    """The callback of a claim that does not wait."""


class Pool(PoolUsage):
    """The bytes of one kind, for all connections."""

    def __init__(
        self, kind: str, limit_bytes: int, reserve: Reserve, call_soon: CallSoon, *, minimum_bytes: int, borrows: bool
    ) -> None:
        super().__init__(kind, limit_bytes)
        self.minimum_bytes: Final = minimum_bytes
        self.accounts: dict[Account, None] = {}  # Invariant: those that hold any bytes; their sum is `used_bytes`.
        self.waiting_bytes = 0
        self.waited_total = 0
        self.shed_total = 0
        self._borrows: Final = borrows
        self._reserve: Final = reserve
        self._call_soon = call_soon
        # Invariant: no queue is empty.
        self._queues: OrderedDict[tuple[Account, int], OrderedDict[Claim, None]] = OrderedDict()
        self._is_serve_due = False
        self._overtaken_bytes = 0  # granted since the first of `_queues` became the first
        self._pieces: dict[int, _Piece] = {}  # by the id of the bytes object
        self._shared = Account(self, "")
        self._excess_holder = self._shared
        self._held_before_bytes = 0  # by that account: what it holds above this is the rest of its message
        self._prompt_holder: Account | None = None  # uses rule 4, until it holds nothing
        reserve.pools.append(self)

    @property
    def is_tight(self) -> bool:
        """Whether more than half of the pool's own share is in use."""
        return 2 * self.used_bytes > self.limit_bytes

    @property
    def is_exhausted(self) -> bool:
        """Whether bytes that could not wait have taken all that they may."""
        overdrawn_bytes = self.used_bytes - self.excess_bytes - self.limit_bytes - self.borrowed_bytes
        if not self._borrows and overdrawn_bytes > self._reserve.plan.budget_bytes:
            return True  # the memory of calls is only estimated, so they must not come close to the limit
        return overdrawn_bytes > 0 and self._reserve.is_exhausted

    @property
    def open_bytes(self) -> int:
        """What is left of the open room; negative if more is in use."""
        return self.limit_bytes // 2 + self._find_credit() - self.used_bytes

    @property
    def _excess_message_bytes(self) -> int:
        return max(self._excess_holder.used_bytes - self._held_before_bytes, 0)

    def _find_credit(self) -> int:
        """Return how much the pool may borrow in all. It leaves a third for a flood of another kind."""
        if not self._borrows:
            return 0
        return max(self.borrowed_bytes, 2 * (self._reserve.spare_bytes + self.debt_bytes) // 3)

    def allows(self, account: Account, size: int) -> bool:
        """Return whether a new claim need not wait."""
        if not self.used_bytes:  # rule 2
            return True
        if account.used_bytes + size <= self.minimum_bytes:  # rule 3
            return True
        if self._admits_prompt(account, size):  # rule 4
            return True
        if self._borrows and self._reserve.is_exhausted:
            if not self.is_tight and self._reserve.is_exhausted_by_streams:  # rule 5
                return True  # watch events cannot wait and end no call, so they may have taken the margin, too
            return 3 * size <= self._reserve.free_bytes and self._is_small(account, size)  # rule 6
        if not self.is_tight:  # rule 7
            return True
        if size <= self.open_bytes:  # rule 8
            return True
        if self._is_small(account, size):  # rule 9
            return True
        return self._passes_flood(account, size)  # rule 10

    def _passes_flood(self, account: Account, size: int) -> bool:
        """A flood takes back each byte that it releases, so room for a larger claim would never add up."""
        quarter_bytes = self.limit_bytes // 4
        if not self._borrows or self.open_bytes < -quarter_bytes:
            return False
        if account.used_bytes and (size < quarter_bytes or account.has_large_claims):
            return False  # it is part of the flood, and would take the place of another connection's claim
        if self.excess_bytes and size < 2 * self._excess_message_bytes:
            return False  # a flood of equal claims must leave the headroom alone
        return 2 * size <= self._reserve.free_bytes - self._reserve.shortfall_bytes

    def _is_small(self, account: Account, size: int) -> bool:
        """What the connection may hold of the headroom counts twice, so it leaves as much to others."""
        taken_bytes = max(-self.open_bytes - self.excess_bytes, 0)
        return 3 * size + min(account.used_bytes, taken_bytes) <= self.limit_bytes // 2 - taken_bytes

    def _admits_prompt(self, account: Account, size: int) -> bool:
        if not account.is_prompt or account.used_bytes + size > self.limit_bytes // 4:
            return False
        holder = self._prompt_holder
        return holder is None or holder is account

    def maybe_shed(self, account: Account, size: int) -> bool:
        """Return whether a call must be ended instead of adding `size` bytes that cannot wait: the last resort."""
        had_grant = account is self._prompt_holder and self._admits_prompt(account, size)
        if self.is_exhausted and not had_grant:
            if account.used_bytes + size > max(self.minimum_bytes, self.limit_bytes // len(self.accounts)):
                self.shed_total += 1
                return True
        if 4 * size > self.limit_bytes:
            self._note_excess(account, size)
        return False

    def _note_excess(self, account: Account, size: int) -> None:
        """A message that must take no headroom is about to be added."""
        excess_bytes = size - max(self.open_bytes, 0)
        if excess_bytes > self.excess_bytes:
            self.excess_bytes = excess_bytes
            self._excess_holder, self._held_before_bytes = account, account.used_bytes

    def resize(self, limit_bytes: int) -> None:
        self.limit_bytes = limit_bytes
        self.serve_soon()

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
            self.serve_soon()
        elif self._borrows and self.used_bytes - self.borrowed_bytes > self.limit_bytes // 2:
            self.borrowed_bytes = min(self.used_bytes - self.limit_bytes // 2, self._find_credit())

    def _settle(self) -> None:
        """Take back what is no longer used. Not at each release: a claim's bytes pass to the transport in two steps."""
        taken_before = self.borrowed_bytes + self.excess_bytes
        above_half_bytes = max(self.used_bytes - self.limit_bytes // 2, 0)
        self.borrowed_bytes = min(self.borrowed_bytes, above_half_bytes)
        self.excess_bytes = min(self.excess_bytes, self._excess_message_bytes, above_half_bytes - self.borrowed_bytes)
        if self._prompt_holder is not None and not self._prompt_holder.used_bytes:
            self._prompt_holder = None
        if self.borrowed_bytes + self.excess_bytes < taken_before:
            self._reserve.wake_pools()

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
        if self._is_serve_due and self.waiting_count and claim.account.used_bytes + claim.size > self.minimum_bytes:
            return False
        if not self.allows(claim.account, claim.size):
            return False
        self.grant(claim)
        return True

    def grant(self, claim: Claim) -> None:
        account, size = claim.account, claim.size
        if not account.used_bytes:
            account.has_large_claims = False
        if 4 * size > self.limit_bytes and size <= self.open_bytes:
            account.has_large_claims = True
        if 2 * (self.used_bytes + size) > self.limit_bytes and size > self.minimum_bytes:
            self._note_exception(account, size)
        claim.is_granted = True
        self.add(account, size)
        if self.waiting_count:
            self._overtaken_bytes += size

    def _note_exception(self, account: Account, size: int) -> None:
        """Rule 4 and the excess each serve one client at a time."""
        if size <= self.open_bytes or self._is_small(account, size):
            return
        if self._admits_prompt(account, size):
            self._prompt_holder = account
        else:
            self._note_excess(account, size)

    def enqueue(self, claim: Claim, on_granted: Callable[[], object]) -> None:
        self._queues.setdefault(claim.queue_key, OrderedDict())[claim] = None
        claim.is_waiting = True
        claim.on_granted = on_granted
        self.waiting_count += 1
        self.waiting_bytes += claim.size
        self.waited_total += 1

    def withdraw(self, claim: Claim) -> None:
        self._dequeue(claim)
        self.serve_soon()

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
        """Return whether the claim is next in turn, has waited long, and the member can afford it."""
        if self._overtaken_bytes < OVERTAKEN_TIMES * min(claim.size, self.limit_bytes):
            return False
        if self.excess_bytes or self.used_bytes > self.limit_bytes + self.borrowed_bytes:
            return False
        is_affordable = self.used_bytes <= self.limit_bytes or claim.size <= self._reserve.free_bytes
        return is_affordable and claim is self._get_next()

    def serve_soon(self) -> None:
        """Not at once: bytes are released in places where no handler may run."""
        has_work = self.waiting_count or self.borrowed_bytes or self.excess_bytes
        if (has_work or self._prompt_holder is not None) and not self._is_serve_due:
            self._is_serve_due = True
            self._call_soon(self._serve)

    def _serve(self) -> None:
        self._settle()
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
                self.serve_soon()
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
        self.is_prompt = False  # the connection's last large message took only a moment
        self.has_large_claims = False  # one got over a quarter of the pool as open room, since the account was empty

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
