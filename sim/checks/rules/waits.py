"""Nothing waits for what has happened. Under load, the next entry hides a lost wake-up; an idle member would hang.

Rules
  * A turn serves each read and each lease request whose index is applied.
  * A snapshot of the member's own goes on as soon as its store has committed that far.
  * A round of reads without a response is repeated while there is a leader.
  * A member that has requested its own removal answers before it ends.
"""

from typing import Final

from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import Entry
from sim.checks.rules.member import ObservedMember

# Twice the shipped time for a retry. And then so many turns, because a turn may have begun without the leader.
OVERDUE_SECONDS: Final = 1.0
OVERDUE_TURNS_MAX: Final = 3


class WaitRules:
    """See the top of the file."""

    def __init__(self, member: ObservedMember) -> None:
        self._member = member
        self._own_removals: list[int] = []  # request ids
        self._ticked_at = 0.0
        self._overdue_turns = 0

    def check_turn(self) -> None:
        member, server = self._member, self._member.server
        applied, creator = server.raft.applied_index, server.snapshots.creator
        for index, future in server._apply_wait._waiting:
            if index <= applied and not future.done():
                member.fail(f"lets a request wait for index {index}, which it has applied")
        is_overdue = False
        for waiting in server.reads._queue._rounds:
            if waiting.index is None:
                is_overdue = is_overdue or waiting.asked_at < self._ticked_at - OVERDUE_SECONDS
            elif waiting.index <= applied:
                member.fail(f"lets reads wait for index {waiting.index}, which it has applied")
        self._overdue_turns = self._overdue_turns + 1 if is_overdue and server.raft.leader_id else 0
        if self._overdue_turns > OVERDUE_TURNS_MAX:
            member.fail("has a leader, and does not repeat a round of reads")
        snapshot = creator._waiting
        if snapshot is not None and creator._moment is None and snapshot.index <= server.backend.committed_index:
            member.fail(f"lets snapshot {snapshot.index} wait for its store, which has committed it")

    def on_slow_tasks(self) -> None:
        self._ticked_at = self._member.server.environment.loop.time()

    def note_change(self, entry: Entry) -> None:
        """The member forwards or appends a membership change."""
        change = raft_pb2.ConfChange.FromString(entry.data)
        if (change.type, change.node_id) == (raft_pb2.ConfChangeRemoveNode, self._member.raft.id):
            self._own_removals.append(change.id)

    def check_removed(self) -> None:
        waiting = self._member.server.cluster.reconfiguration._waiting
        if any(request in waiting and not waiting[request].done() for request in self._own_removals):
            self._member.fail("ends, and does not answer the request for its removal")
