"""What a tick must do, and what it must not. A wrong timer loses no data, but it disturbs a healthy cluster.

Rules
  * A leader sends a heartbeat to each member at each tick.
  * It does not step down while a quorum has responded within an election timeout, nor after its own removal.
  * It gives up a transfer after an election timeout.
  * A follower campaigns no earlier than an election timeout after the last message of its leader.
  * The election clock stops while the member's own vote is written. It is slow only after a vote has come in, and
    until there is a leader.
  * With fast failover and pre-vote, a follower forgets an etcdkit leader that has exited. No other member does.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import FOLLOWER, LEADER, MSG_HEARTBEAT, MSG_VOTE_RESP
from sim.checks.rules.configurations import is_quorum
from sim.checks.rules.leading import LeaderRules
from sim.checks.rules.member import ObservedMember

# The slowest election clock counts one tick in so many.
SLOWDOWN_MAX: Final = 8


class TimerRules:
    """See the top of the file."""

    def __init__(self, member: ObservedMember, leading: LeaderRules) -> None:
        self._member = member
        self._raft = member.raft
        self._leading = leading
        self._has_got_vote = False  # since the last tick with a leader
        self._skipped_ticks = 0  # in a row, with an idle disk

    def note_received(self, message: Message) -> None:
        if message.type == MSG_VOTE_RESP and not message.reject:
            self._has_got_vote = True

    @contextmanager
    def ticking(self) -> Iterator[None]:
        """Surrounds a tick. `LeaderRules.on_tick` follows it."""
        member, raft = self._member, self._raft
        role, elapsed, waiting = raft.role, raft.election_elapsed, len(raft.messages)
        is_led, may_be_slow = raft.leader_id != 0, self._has_got_vote and raft.vote != 0
        is_voting = not is_led and self._is_writing_vote()
        yield
        if not member.is_running:
            return
        has_counted = raft.election_elapsed != elapsed
        if is_voting and has_counted:
            member.fail("lets its election clock run while its vote is written")
        self._skipped_ticks = 0 if has_counted or (member.is_writing and not is_led) else self._skipped_ticks + 1
        if self._skipped_ticks >= (SLOWDOWN_MAX if may_be_slow and not is_led else 1):
            member.fail(f"has not counted {self._skipped_ticks} ticks")
        if is_led:
            self._has_got_vote = False
        if role == LEADER:
            self._check_leader(raft.messages[waiting:], elapsed + 1)
        elif role == FOLLOWER != raft.role and self._leading.silent_ticks + 1 < raft.config.election_tick:
            member.fail(f"campaigns {self._leading.silent_ticks + 1} ticks after a message of its leader")

    @contextmanager
    def losing(self, gone: int) -> Iterator[None]:
        """Surrounds the report that a member has exited."""
        member, raft, settings = self._member, self._raft, self._member.server.settings
        has_failover = settings.fast_failover and settings.pre_vote and not member.context.settings.poses_as_upstream
        expected = 0 if has_failover and raft.role == FOLLOWER and raft.leader_id == gone else raft.leader_id
        yield
        if raft.leader_id != expected:
            member.fail(f"has leader {raft.leader_id} instead of {expected} after the exit of {gone}")

    def _is_writing_vote(self) -> bool:
        member, raft = self._member, self._raft
        is_unwritten = raft.vote != 0 and member.is_writing and not member.durable.has_voted(raft.term, raft.vote)
        return is_unwritten and not member.server.raft.has_effects  # otherwise the next turn begins the write

    def _check_leader(self, messages: list[Message], elapsed: int) -> None:
        member, raft, led = self._member, self._raft, self._leading.led
        if raft.role == LEADER:
            if raft.transferee and elapsed >= raft.config.election_tick:
                member.fail(f"still waits for its successor after {elapsed} ticks")
            told = {message.to for message in messages if message.type == MSG_HEARTBEAT}
            if untold := raft.tracker.progress.keys() - told - {raft.id}:
                member.fail(f"leads, and lets a tick pass without a heartbeat for {sorted(untold)}")
            return
        active = [follower for follower, tick in led.heard_at.items() if tick > led.ticks - raft.config.election_tick]
        if raft.id not in member.voters or is_quorum([raft.id, *active], member.voters):
            member.fail(f"steps down among {sorted(member.voters)}; it has heard from {active} within a timeout")
