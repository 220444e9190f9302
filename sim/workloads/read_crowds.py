"""Crowds of reads: now and then, many callers ask for the same keys just before a client does.

So the client's read is put off to a later turn, or waits for a place. Some callers leave, and memory may run out.

Rules
  * Each caller gets a response, or an error that has a reason. Responses of one revision have one size.
  * A turn stops answering after 1 MiB.
  * No large response is sent without room, and all memory is returned.
"""

import random
from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.base.errors import Canceled, EtcdError
from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.state.apply.applier import Result
from etcdkit.storage.schema.buckets import KEY
from etcdkit.transport.flow.budget import MINIMUM_BYTES, Accounts, Budget
from sim.checks.rules.member import ObservedMember
from sim.faults.cues import Rare
from sim.workloads.client import APPLIED_ERRORS, UNSURE_ERRORS

# Of linearizable reads: usually, and just after the write of a large value.
CROWD_SHARE: Final = 0.003
LARGE_CROWD_SHARE: Final = 0.6
LARGE_BYTES: Final = 100_000
CALLERS: Final = 12
LEAVING_SHARE: Final = 0.1
BUDGET_BYTES: Final = 32 << 20
SHORTAGE_BYTES: Final = 1 << 40
SHORTAGE_SECONDS_MAX: Final = 0.4
TURN_BYTES: Final = 1 << 20
# The response that passes the limit, and one of each lane of sliced reads.
EXTRA_RESPONSES: Final = 3


class ReadCrowds:
    """Those of one process: one at a time, with a memory budget of its own."""

    def __init__(self, member: ObservedMember, rng: random.Random) -> None:
        self._member = member
        self._rng = rng
        self._loop = member.server.environment.loop
        self._budget = Budget(MemoryPlan(BUDGET_BYTES), self._loop.call_soon)
        self._callers: dict[int, int] = {}  # call ids of those that wait, by their place in the crowd
        self._is_short = False
        self._sizes: dict[int, int] = {}  # of responses, by revision
        self._turn: tuple[int, list[int]] = (0, [])  # number of an event, and the sizes of its responses

    @property
    def is_over(self) -> bool:
        return not self._callers and not any(pool.used_bytes for pool in self._budget.pools)

    def find_accounts(self, call_id: int) -> Accounts | None:
        return self._budget.common if call_id in self._callers.values() else None

    def maybe_gather(self, submit: Callable[[int], None]) -> None:
        """`submit` sends a linearizable read with a call id."""
        context, rng = self._member.context, self._rng
        share = LARGE_CROWD_SHARE if self._has_new_large_value() else CROWD_SHARE
        if not (rng.random() < share and context.is_chaos and self.is_over):
            return
        self._sizes = {}
        if rng.random() < 0.5:
            self._set_shortage(True)
            self._loop.call_later(rng.random() * SHORTAGE_SECONDS_MAX, self._set_shortage, False)
        for place in range(CALLERS):
            leaves_at = self._loop.time() + (rng.random() * 0.1 if rng.random() < LEAVING_SHARE else float("inf"))
            is_wanted = partial(self._is_before, leaves_at)
            on_result = partial(self._check_result, place, is_wanted)
            self._callers[place] = self._member.server._responses.own_call_id(
                on_result, is_wanted, recheck=always_permitted
            )
            submit(self._callers[place])

    def _has_new_large_value(self) -> bool:
        records = self._member.disk.database.tables[KEY]
        return bool(records) and len(records.peekitem()[1]) > LARGE_BYTES

    def _is_before(self, time: float) -> bool:
        return self._loop.time() < time

    def _set_shortage(self, is_short: bool) -> None:
        self._is_short = is_short
        if self._budget.responses.waiting_count:
            self._member.give(Rare.READ_WITHOUT_ROOM)
        for account in (self._budget.common.responses, self._budget.common.lists):
            account.add(SHORTAGE_BYTES if is_short else -SHORTAGE_BYTES)

    def _check_result(self, place: int, is_wanted: Callable[[], bool], result: Result) -> None:
        member = self._member
        del self._callers[place]
        if isinstance(result, EtcdError):
            has_left = isinstance(result, Canceled) and not is_wanted()
            if not has_left and type(result).__name__ not in APPLIED_ERRORS + UNSURE_ERRORS:
                member.fail(f"refuses a read with {result!r}")
            return
        if self._sizes.setdefault(result.revision, result.size) != result.size:
            member.fail(f"gives equal reads different responses at revision {result.revision}")
        if self._is_short and result.size > MINIMUM_BYTES:
            member.fail(f"sends a response of {result.size} bytes without room")
        if self._turn[0] != member.context.schedule.number:
            self._turn = (member.context.schedule.number, [])
        self._turn[1].append(result.size)
        if sum(sorted(self._turn[1])[:-EXTRA_RESPONSES]) > TURN_BYTES:
            member.fail(f"sends responses of {self._turn[1]} bytes in one turn")
