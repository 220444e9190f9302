"""No proposal is left behind. Its client would only see a timeout, which every fault excuses.

Rules, for a member that knows its leader, has applied an entry of that term, and waits for no write and no transfer
  * It proposes each write of its clients.
  * With fast failover, it proposes a write again if each attempt is lost for certain.
  * With fast failover, it appends or forwards each proposal of another member that is valid in this term.
"""

from typing import Final

from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry, Message
from etcdkit.raft.constants import LEADER, MSG_PROP
from etcdkit.state.request.proposal import Proposal
from sim.checks.rules.attempts import ANY_TERM
from sim.checks.rules.member import ObservedMember

# The turn after one tick would do, but a message between the two may change what is possible.
OVERDUE_TICKS_MAX: Final = 3
# Up to this size, no retry waits for an earlier batch, and no queue is full.
PROPOSED_BYTES_MAX: Final = 2 << 20


class ForwardingRules:
    """See the top of the file."""

    def __init__(self, member: ObservedMember) -> None:
        self._member = member
        self._has_retries = member.server.settings.fast_failover
        self._proposed_bytes = 0
        self._proposed: dict[int, bytes | None] = {}  # data by request id; None: a snapshot may contain it
        self._received: dict[bytes, tuple[int, int]] = {}  # term and tick by data, until it is passed on
        self._ticks = 0
        self._was_ready = False  # at a tick that no turn has followed yet
        self._overdue_ticks: dict[int | bytes, int] = {}

    def note_received(self, message: Message) -> None:
        """Call it before the member handles the message. One with a membership change may wait for a transfer."""
        if message.type != MSG_PROP or message.term > self._member.raft.term:
            return
        self._proposed_bytes += sum(len(entry.data) for entry in message.entries)
        if all(entry.type == ENTRY_NORMAL for entry in message.entries):
            self._received.update({entry.data: (message.term, self._ticks) for entry in message.entries})

    def note_proposed(self, entry: Entry) -> None:
        """The member appends or forwards an entry."""
        if isinstance(entry.request, Proposal):
            self._proposed_bytes += len(entry.data)
            self._proposed[entry.request.request_id] = entry.data
            self._overdue_ticks.pop(entry.request.request_id, None)
        else:
            self._received.pop(entry.data, None)

    def on_installed(self) -> None:
        self._proposed = dict.fromkeys(self._proposed)

    def on_tick(self) -> None:
        self._ticks += 1
        is_awaited = self._member.server.service._waiting or self._received
        self._was_ready = bool(is_awaited) and self._is_ready()

    def check_turn(self) -> None:
        was_ready, self._was_ready = self._was_ready, False
        if not (was_ready and self._is_ready()):
            return
        overdue: list[int | bytes] = [*self._list_own(), *self._list_received()]
        self._overdue_ticks = {each: self._overdue_ticks.get(each, 0) + 1 for each in overdue}
        for each, ticks in self._overdue_ticks.items():
            if ticks >= OVERDUE_TICKS_MAX:
                what = f"request {each:x}" if isinstance(each, int) else "the proposal of another member"
                self._member.fail(f"has a leader, and does not propose {what}")

    def _is_ready(self) -> bool:
        member, raft, node = self._member, self._member.raft, self._member.server.raft
        if not raft.leader_id or raft.transferee or (raft.role == LEADER and raft.id not in member.voters):
            return False
        is_current = node.applied_index == raft.log.committed and raft.log.term_or_zero(node.applied_index) == raft.term
        return is_current and not member.is_writing

    @property
    def _owes_retries(self) -> bool:
        return self._has_retries and self._proposed_bytes <= PROPOSED_BYTES_MAX

    def _list_own(self) -> list[int]:
        service = self._member.server.service
        requests = [request for request, call_id in service._waiting.items() if call_id > 0]
        return [
            each for each in requests if each not in self._proposed or (self._is_lost(each) and service.is_wanted(each))
        ]

    def _is_lost(self, request_id: int) -> bool:
        data, attempts = self._proposed[request_id], self._member.context.history.attempts
        return self._owes_retries and data is not None and attempts.are_lost(data, self._member.raft.term)

    def _list_received(self) -> list[bytes]:
        """A member keeps them for three election timeouts."""
        raft = self._member.raft
        oldest = self._ticks - 3 * raft.config.election_tick
        self._received = {
            data: (term, tick)
            for data, (term, tick) in self._received.items()
            if term in (ANY_TERM, raft.term) and tick > oldest
        }
        return list(self._received) if self._owes_retries else []
