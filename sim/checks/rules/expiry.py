"""Leases end on time. `leases` checks that none ends early; a lease that lasts too long keeps a lock from everyone.

Rules
  * No lease has more time than its TTL and an election timeout. A new leader goes by the checkpoint.
  * A keep-alive that must wait extends its lease, unless that has expired.
  * A search for expired leases finds all of them. One whose revocation has failed is found again after 3 s.
  * A lease that needs a checkpoint gets one within the interval, with its remaining time.
  * A description has the lease's remaining time, its TTL and its keys, and never shows half of an entry.
  * The clock of leases follows the member's clock. It stops while a leadership check is overdue. It leaves out all
    but a quarter of a second of a gap between two readings, or of one entry.
"""

import math
from typing import Final

from etcdkit.pb import rpc_pb2
from etcdkit.state.lease.lease import Lease
from etcdkit.state.mvcc.answer import Answer
from sim.checks.rules.member import ObservedMember

# For rounding errors.
TOLERANCE_SECONDS: Final = 1e-6
RETRY_SECONDS: Final = 3.0
STEP_SECONDS_MAX: Final = 0.25


class ExpiryRules:
    """See the top of the file. It wraps methods of the member's lessor."""

    def __init__(self, member: ObservedMember) -> None:
        self._member = member
        self._timeout_seconds = member.server.settings.election_timeout_seconds
        self._retry_at: dict[int, float] = {}  # by lease
        self._unchecked: dict[int, tuple[float, float]] = {}  # by lease: a deadline, and since when that needs one
        self._in_flight: set[int] = set()  # leases whose checkpoint is proposed; none follows if it is lost
        lessor = self._lessor = member.server.state.lessor
        self._extend, self._describe = lessor.extend, lessor.time_to_live
        self._take_due, self._checkpoint = lessor.due_checkpoints, lessor.checkpoint
        vars(lessor).update(
            extend=self._on_extend,
            time_to_live=self._on_describe,
            due_checkpoints=self._on_due_checkpoints,
            checkpoint=self._on_checkpoint,
        )

    def check_promoted(self, now: float) -> None:
        self._retry_at, self._unchecked, self._in_flight = {}, {}, set()
        for lease in self._lessor:
            self._check_deadline(lease, now + (lease.remaining_ttl or lease.ttl))

    def _check_deadline(self, lease: Lease, end: float) -> None:
        if lease.deadline > end + self._timeout_seconds + TOLERANCE_SECONDS:
            self._member.fail(f"keeps lease {lease.lease_id} for {lease.deadline - end:.3f} s after its time")

    def _on_extend(self, lease_id: int, now: float) -> None:
        lease = self._lessor.find(lease_id)
        old = math.inf if lease is None else lease.deadline
        self._extend(lease_id, now)
        if lease is not None and lease.deadline != (max(old, now + lease.ttl) if old > now else old):
            self._member.fail(f"extends lease {lease_id} from {old - now:.3f} s to {lease.deadline - now:.3f} s")

    def check_expired(self, expired: list[int], now: float, limit: int) -> None:
        self._retry_at.update(dict.fromkeys(expired, now + RETRY_SECONDS))
        for lease in self._lessor:
            if len(expired) < limit and max(lease.deadline, self._retry_at.get(lease.lease_id, 0.0)) <= now:
                self._member.fail(f"overlooks lease {lease.lease_id}, which ended {now - lease.deadline:.3f} s ago")

    def _on_describe(self, request: rpc_pb2.LeaseTimeToLiveRequest, now: float) -> Answer:
        answer, lease = self._describe(request, now), self._lessor.find(request.ID)
        told = rpc_pb2.LeaseTimeToLiveResponse.FromString(answer.body)
        if not self._lessor.is_primary or (request.keys and self._member.server.store.is_writing):
            self._member.fail(f"describes lease {request.ID} without its deadline, or in the middle of an entry")
        elif lease is not None:
            keys = sorted(lease.keys) if request.keys else []
            if (told.TTL, told.grantedTTL, list(told.keys)) != (int(lease.deadline - now), lease.ttl, keys):
                self._member.fail(f"describes lease {request.ID} with {told.TTL} of {told.grantedTTL} s, {told.keys}")
        return answer

    # -- checkpoints

    def _on_due_checkpoints(self, now: float) -> list[tuple[int, int]]:
        due = self._take_due(now)
        for lease_id, seconds in due:
            self._in_flight.add(lease_id)
            lease = self._lessor.find(lease_id)
            if lease is None or not 0 < seconds == math.ceil(lease.deadline - now) < lease.ttl:
                self._member.fail(f"makes a wrong checkpoint of {seconds} s for lease {lease_id}")
        return due

    def _on_checkpoint(self, lease_id: int, remaining_ttl: int) -> None:
        self._checkpoint(lease_id, remaining_ttl)
        self._in_flight.discard(lease_id)
        self._unchecked.pop(lease_id, None)

    def check_deadlines(self) -> None:
        """Call it just after the member has looked for due checkpoints."""
        if not self._lessor.is_primary:
            return
        leases = self._member.server.leases
        now, is_idle = leases.clock(), leases._checkpoints._proposing is None
        for lease in self._lessor:
            self._check_deadline(lease, now + lease.ttl)
            if is_idle and self._lessor._are_checkpoints_on and lease.lease_id not in self._in_flight:
                self._check_checkpoint(lease, now)

    def _check_checkpoint(self, lease: Lease, now: float) -> None:
        interval = self._lessor._checkpoint_interval_seconds
        if (lease.remaining_ttl or lease.ttl) <= interval or not 0 < math.ceil(lease.deadline - now) < lease.ttl:
            return
        deadline, since = self._unchecked.get(lease.lease_id, (0.0, now))
        if deadline != lease.deadline:
            self._unchecked[lease.lease_id] = (lease.deadline, now)
        elif now > since + interval + TOLERANCE_SECONDS:
            self._member.fail(f"has made no checkpoint of lease {lease.lease_id} for {now - since:.3f} s")


class LeaseClockRules:
    """It sees each reading of the clock of leases, and checks the one before."""

    def __init__(self, member: ObservedMember) -> None:
        self._member = member
        clock = self._clock = member.server._lease_clock
        self._read, clock._clock = clock._clock, self._on_read
        self._read_at, self._expected = clock._looked_at, clock._now
        self._entry_index, self._left_seconds = 0, 0.0  # what may still pass during that entry

    def check_pause(self) -> None:
        """Call it just after the member has decided about a pause."""
        server = self._member.server
        since, now = server.leases._leadership_check._asking_since, server.environment.loop.time()
        if self._clock.is_paused != (since is not None and now - since >= server.settings.election_timeout_seconds):
            self._member.fail(f"stops the clock of leases wrongly, or not at all; it has asked a quorum at {since}")

    def _on_read(self) -> float:
        if abs(self._clock._now - self._expected) > TOLERANCE_SECONDS:
            self._member.fail(f"has a clock of leases that is off by {self._clock._now - self._expected:.3f} s")
        now, index = self._read(), self._member.server.state.applier.unfinished_index
        if not 0 < index == self._entry_index:
            self._entry_index, self._left_seconds = index, STEP_SECONDS_MAX
        seconds = 0.0 if self._clock.is_paused else min(now - self._read_at, self._left_seconds)
        self._left_seconds -= seconds
        self._read_at, self._expected = now, self._clock._now + seconds
        return now
