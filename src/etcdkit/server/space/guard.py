"""The space guard: keeps history from filling the store (`--reclaim-space-at-percent`).

    the quota would be reached soon, or a write does not fit   ->  make room (`reclaimer`); such a write waits
    there is no way to make room                               ->  NOSPACE; later it is withdrawn (`own_alarm`)
    the file is nearly as large as the quota, but partly free  ->  defragment

Rules
  * Without the flag, the guard is on only if the cluster's history is new (`new_history`). While it is off, the member
    drops no history, withdraws no alarm, and ignores the size of its volume (`small_volume`).
  * The newest revisions stay, unless this member's own alarm has stood for a while. Then a deletion must help.
  * A learner drops no history, and raises no alarm.
"""

import asyncio
from dataclasses import dataclass
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.log import log_warn
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.environment import Environment
from etcdkit.server.requests.quota import Quota
from etcdkit.server.requests.service import Service
from etcdkit.server.settings import NotGiven, ServerSettings
from etcdkit.server.space.new_history import NewHistory
from etcdkit.server.space.own_alarm import OwnAlarm
from etcdkit.server.space.reclaimer import FREED_SHARE_MIN, Reclaimer
from etcdkit.server.space.small_volume import SmallVolume
from etcdkit.server.upkeep.compaction_runner import CompactionRunner
from etcdkit.server.upkeep.maintenance import Maintenance
from etcdkit.server.upkeep.quota_warning import NEAR_PERCENT
from etcdkit.state.alarm import CORRUPT, NOSPACE
from etcdkit.state.apply.state_machine import StateMachine
from etcdkit.storage.backend.bucket_store import ServerBackend

# The guard begins when the room that is left lasts this long, but within these shares of the quota.
SOON_SECONDS: Final = 5.0
ROOM_SHARE_MIN: Final = 0.03
ROOM_SHARE_MAX: Final = 0.1
# Below this share of the size at which it begins, the guard need not follow each write.
FAR_SHARE: Final = 0.5
# The growth is averaged over this time, because commits make it uneven.
GROWTH_SECONDS: Final = 1.0
# Below this share of the quota, the alarm is withdrawn.
CALM_SHARE: Final = 0.9
# Writes wait for one step at most this long: longer than watchers and snapshots hold up a compaction.
STEP_TIMEOUT_SECONDS: Final = 90.0
# Between attempts that have failed, and between those that found nothing to free.
RETRY_SECONDS: Final = 1.0
FUTILE_RETRY_SECONDS: Final = 5.0
# A defragmentation that only shrinks the file must be worth a copy of the store, and must not delay many compactions.
FREE_SHARE_MIN: Final = 0.2
SHRINK_SECONDS: Final = 60.0

OLD_HISTORY_TEXT: Final = (
    "the database is near its quota, and this cluster keeps all history, because that began with an earlier release or "
    "another program: compact it, or start the members with --reclaim-space-at-percent=100"
)


class SpaceGuard:
    """See the top of the file. Every member has one."""

    def __init__(
        self,
        environment: Environment,
        settings: ServerSettings,
        state: StateMachine,
        backend: ServerBackend,
        *,
        quota: Quota,
        volume: SmallVolume,
        raft: RaftNode,
        service: Service,
        compactions: CompactionRunner,
        maintenance: Maintenance,
        tasks: TaskOwner,
        member_id: int,
    ) -> None:
        self._settings, self._state, self._backend, self._quota = settings, state, backend, quota
        self._raft, self._service, self._tasks, self._member_id = raft, service, tasks, member_id
        self._volume, self._clock, self._log = volume, environment.loop.time, environment.log
        self.history = NewHistory(environment, state.store, member_id=member_id, cluster_id=state.membership.cluster_id)
        self._alarm = OwnAlarm(
            state, environment.space_record, raft=raft, service=service, tasks=tasks, member_id=member_id, log=self._log
        )
        self.reclaimer = Reclaimer(
            store=state.store,
            backend=backend,
            quota=quota,
            service=service,
            compactions=compactions,
            maintenance=maintenance,
            count_kept=lambda: 0 if self._alarm.has_stood_long else settings.revisions_kept,
            clock=self._clock,
            log=self._log,
        )
        self.is_short = False  # of room, and it is making some
        self._futile: _Futile | None = None  # the last attempt, until the store is well below the quota again
        self._sample = (self._clock(), quota.size_bytes())
        self._growth_bytes_per_second = 0.0
        self._may_shrink_at = 0.0
        self._has_warned = False
        self._far_bytes = 0  # below this size, nothing is urgent; 0 unless the last tick found the store that small
        service.on_full = self._on_full
        self._maybe_turn_on()

    @property
    def percent(self) -> int:
        """The setting in effect; 0 while the guard is off."""
        percent = self._settings.reclaim_space_at_percent
        is_off = self._quota.limit_bytes is None or (isinstance(percent, NotGiven) and not self.history.is_new)
        return 0 if is_off else int(percent)

    @property
    def can_reclaim(self) -> bool:
        """Whether a full store is no reason to worry, as far as that is known: most revisions are old ones."""
        is_mostly_history = self.reclaimer.count_removable() > self._state.store.keys_total
        return self.percent > 0 and self._futile is None and is_mostly_history

    def _maybe_turn_on(self) -> bool:
        if self.percent:
            self._quota.counts_free_pages = True
            self._volume.adapt(self._clock())
        return self.percent > 0

    def is_near(self) -> bool:
        """Return whether the guard may have to act soon."""
        return self._quota.size_bytes() >= self._far_bytes

    def tick(self, now: float) -> None:
        """Call it once a second, and a few times a second if the store grows and `is_near`."""
        self._far_bytes = 0
        is_on = self._maybe_turn_on()
        size, limit = self._quota.size_bytes(), self._quota.limit_bytes
        if limit is None:
            return
        self._alarm.tick(now, has_room=size < CALM_SHARE * limit, may_withdraw=is_on)
        if not is_on:
            self._warn_of_old_history(size, limit)
            return
        self._measure_growth(now, size)
        if self.is_short:
            if now - self.reclaimer.progressed_at > STEP_TIMEOUT_SECONDS:
                self._check_volume()
        elif size < (short_bytes := self._get_short_bytes()):
            if size < FAR_SHARE * short_bytes:
                self._far_bytes = int(FAR_SHARE * short_bytes)
            if size < (min(CALM_SHARE, self.percent / 100) - FREED_SHARE_MIN) * limit:
                self._futile, self._has_warned = None, False
            self._maybe_shrink(now)
        elif self._is_worth_trying(now, size):
            self._maybe_begin()

    def _measure_growth(self, now: float, size_bytes: int) -> None:
        then, earlier_bytes = self._sample
        if now - then >= GROWTH_SECONDS:
            self._growth_bytes_per_second = (size_bytes - earlier_bytes) / (now - then)
            self._sample = (now, size_bytes)

    def _get_short_bytes(self) -> int:
        """Return the size from which the store is short of room."""
        limit = self._quota.limit_bytes or 0
        room = min(max(SOON_SECONDS * self._growth_bytes_per_second, ROOM_SHARE_MIN * limit), ROOM_SHARE_MAX * limit)
        share = min(self.percent / 100, CALM_SHARE if self._alarm.is_standing else 1)
        return int(min(limit - max(room, self.reclaimer.wanted_bytes), share * limit))

    def _is_worth_trying(self, now: float, size_bytes: int) -> bool:
        """If live keys fill the store, each write allows another compaction, which frees nothing."""
        futile, is_alarmed = self._futile, self._state.alarms.is_raised(NOSPACE)
        if futile is None or (self._volume.is_exceeded() and not is_alarmed):
            return True
        if now < futile.ended_at + FUTILE_RETRY_SECONDS or not self.reclaimer.may_help():
            return False
        return is_alarmed or 2 * size_bytes >= futile.size_bytes + (self._quota.limit_bytes or 0)

    def _on_full(self, cost_bytes: int) -> bool:
        """A write does not fit. Return whether it should wait; otherwise it is refused."""
        if self._maybe_turn_on() and not self._state.alarms.is_raised(NOSPACE) and self._may_fit_soon(cost_bytes):
            return True
        self._alarm.raise_alarm()
        return False

    def _may_fit_soon(self, cost_bytes: int) -> bool:
        if cost_bytes >= (self._quota.limit_bytes or 0):
            return False
        if self._quota.would_fit(cost_bytes):  # only writes in flight are in its way, and their cost is an estimate
            return True
        if self._is_learner():  # it has been promoted, but does not know that yet
            return True
        futile, revision = self._futile, self._state.store.current_revision
        is_tried = futile is not None and futile.revision == revision and futile.wanted_bytes >= cost_bytes
        if not is_tried and self.reclaimer.may_help():
            self._maybe_begin()
        if self.is_short:
            self.reclaimer.wanted_bytes = max(self.reclaimer.wanted_bytes, cost_bytes)
        return self.is_short and self._clock() - self.reclaimer.progressed_at <= STEP_TIMEOUT_SECONDS

    def _is_learner(self) -> bool:
        myself = self._state.membership.find_member(self._member_id)
        return myself is None or myself.is_learner

    def _may_act(self) -> bool:
        return not self._is_learner() and not self._state.alarms.is_raised(CORRUPT)

    def _maybe_begin(self) -> None:
        if not self.is_short and self._may_act():
            self.is_short, self.reclaimer.progressed_at = True, self._clock()
            self._tasks.start(self._make_room())

    async def _make_room(self) -> None:
        has_failed = False
        while self._may_act():
            try:
                has_room = await self.reclaimer.make_room(self._get_short_bytes)
            except EtcdError as error:
                if not has_failed:
                    log_warn(self._log, "cannot reclaim space; trying again soon", error=error.text)
                has_failed = True
                await asyncio.sleep(RETRY_SECONDS)
                continue
            if has_room:
                self._futile = None
            else:
                self._give_up()
            break
        self.is_short, self.reclaimer.wanted_bytes = False, 0
        self._service.retry_held_writes()

    def _give_up(self) -> None:
        store = self._state.store
        self._futile = _Futile(
            ended_at=self._clock(),
            revision=store.current_revision,
            size_bytes=self._quota.size_bytes(),
            wanted_bytes=self.reclaimer.wanted_bytes,
        )
        self._check_volume()
        if self._quota.used_page_bytes() < self._get_short_bytes():
            return
        if store.compact_revision >= store.current_revision:
            advice = "there is no history left to remove: delete keys"
        else:  # how much of it is history is not known before it is removed
            advice = (
                f"the keys and the last {self._settings.revisions_kept} revisions, which are kept, fill it: "
                f"run `etcdctl compaction {store.current_revision}`. If that frees no space, delete keys"
            )
        remedy = "give the members larger volumes" if self._quota.is_lowered else "raise --quota-backend-bytes"
        self._warn_once(f"the database is near its quota, and {advice}, or {remedy}")

    def _check_volume(self) -> None:
        """The clients may write through other members, which have more room."""
        if self._volume.is_exceeded() and self._raft.leader_id:
            self._alarm.raise_alarm()

    def _maybe_shrink(self, now: float) -> None:
        file_bytes, limit = self._backend.size_bytes(), self._quota.limit_bytes or 0
        is_large = file_bytes >= min(CALM_SHARE, self.percent / 100) * limit
        if not is_large or now < self._may_shrink_at or self._raft.applied_term != self._raft.term:  # as in a replay
            return
        if file_bytes - self._backend.size_in_use_bytes() >= FREE_SHARE_MIN * file_bytes:
            self._may_shrink_at = now + SHRINK_SECONDS
            self._tasks.start(self.reclaimer.defragment())

    def _warn_of_old_history(self, size_bytes: int, limit_bytes: int) -> None:
        if 100 * size_bytes < NEAR_PERCENT * limit_bytes:
            self._has_warned = self._has_warned and 2 * size_bytes > limit_bytes
        elif self.history.has_asked and isinstance(self._settings.reclaim_space_at_percent, NotGiven):
            self._warn_once(OLD_HISTORY_TEXT)

    def _warn_once(self, text: str) -> None:
        if not self._has_warned:
            self._has_warned = True
            size_bytes = self._backend.size_bytes()
            log_warn(self._log, text, current_db_size_bytes=size_bytes, quota_backend_bytes=self._quota.limit_bytes)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Futile:
    """The end of an attempt that has made less room than wanted."""

    ended_at: float
    revision: int
    size_bytes: int
    wanted_bytes: int
