"""Raises this member's NOSPACE alarm, and withdraws it when there is room again.

Rules
  * A member withdraws only an alarm that it has raised itself. Its record shows that, because the alarm does not: a
    client can raise one in any member's name.
  * The leader withdraws the alarm of a removed member.
  * Nothing is withdrawn while CORRUPT is raised: upstream 3.5 would then enforce neither alarm.
"""

import logging
from dataclasses import replace
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb import rpc_pb2
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.requests.service import Service
from etcdkit.server.space.record import RecordKeeper
from etcdkit.state.alarm import CORRUPT, NOSPACE
from etcdkit.state.apply.state_machine import StateMachine
from etcdkit.state.request import proposal as kinds

# How long a state must last to count. So the alarm does not flap, and monitoring sees it.
SETTLE_SECONDS: Final = 30.0
RETRY_SECONDS: Final = 1.0


class OwnAlarm:
    def __init__(
        self,
        state: StateMachine,
        keeper: RecordKeeper,
        *,
        raft: RaftNode,
        service: Service,
        tasks: TaskOwner,
        member_id: int,
        log: logging.Logger,
    ) -> None:
        self._state = state
        self._keeper = keeper
        self._raft = raft
        self._service = service
        self._tasks = tasks
        self._member_id = member_id
        self._log = log
        self._standing = _Duration()
        self._standing_with_room = _Duration()
        self._missing = _Duration()  # the record has the alarm, but the cluster does not
        self._is_withdrawing = False
        self._next_try_at = 0.0
        state.alarms.on_disarmed = self._on_disarmed

    @property
    def is_standing(self) -> bool:
        """Whether the cluster has an alarm that this member has raised itself."""
        return self._keeper.record.alarm_index is not None and self._member_id in self._state.alarms.get_ids(NOSPACE)

    @property
    def has_stood_long(self) -> bool:
        return self.is_standing and self._standing.is_long

    def raise_alarm(self) -> None:
        """Raise it, unless the cluster refuses writes already."""
        if self._state.alarms.is_raised(NOSPACE):
            return
        if self._keeper.record.alarm_index is None:
            self._remember(self._state.applier.consistent_index)
        self._missing = _Duration()
        self._service.raise_alarm(NOSPACE)

    def tick(self, now: float, *, has_room: bool, may_withdraw: bool) -> None:
        is_standing, is_recorded = self.is_standing, self._keeper.record.alarm_index is not None
        self._standing.note(now, is_standing)
        self._standing_with_room.note(now, is_standing and has_room)
        self._missing.note(now, is_recorded and not is_standing and self._is_up_to_date())
        if self._missing.is_long:  # the proposal was lost, or a snapshot has skipped the disarming
            self._remember(None)
        if may_withdraw and not self._is_withdrawing and now >= self._next_try_at and self._find_due():
            self._is_withdrawing, self._next_try_at = True, now + RETRY_SECONDS
            self._tasks.start(self._withdraw())

    def _is_up_to_date(self) -> bool:
        return self._raft.leader_id != 0 and self._raft.applied_term == self._raft.term

    def _find_due(self) -> list[int]:
        """Return the members whose alarms this one should withdraw now."""
        alarms = self._state.alarms
        if alarms.is_raised(CORRUPT):
            return []
        if self.is_standing and self._standing_with_room.is_long:
            return [self._member_id]
        return list(filter(self._state.membership.is_removed, alarms.get_ids(NOSPACE))) if self._raft.is_leader else []

    async def _withdraw(self) -> None:
        try:
            await self._service.wait_linearizable()  # this member may not know of CORRUPT yet
            for member_id in self._find_due()[:1]:
                request = rpc_pb2.AlarmRequest(
                    action=rpc_pb2.AlarmRequest.DEACTIVATE, memberID=member_id, alarm=NOSPACE
                )
                await self._service.call_once(kinds.ALARM, request)
                log_info(self._log, "withdrew the alarm NOSPACE", member_id=format_id(member_id))
        except EtcdError as error:
            log_warn(self._log, "cannot withdraw the alarm NOSPACE; trying again soon", error=error.text)
        finally:
            self._is_withdrawing = False

    def _on_disarmed(self, member_id: int, alarm: int) -> None:
        """A restart may apply the disarming of an earlier alarm again."""
        index = self._keeper.record.alarm_index
        is_mine = (member_id, alarm) == (self._member_id, NOSPACE)
        if is_mine and index is not None and self._state.applier.consistent_index >= index:
            self._remember(None)
            self._standing, self._standing_with_room = _Duration(), _Duration()

    def _remember(self, alarm_index: int | None) -> None:
        self._keeper.save(replace(self._keeper.record, alarm_index=alarm_index))


class _Duration:
    """Tells whether a condition has held for SETTLE_SECONDS without a break."""

    def __init__(self) -> None:
        self._since: float | None = None
        self.is_long = False

    def note(self, now: float, holds: bool) -> None:
        if not holds:
            self._since = None
        elif self._since is None:
            self._since = now
        self.is_long = self._since is not None and now - self._since >= SETTLE_SECONDS
