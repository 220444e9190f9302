"""The work that a node gives to its caller: write, send, apply. One Ready is done in the order of its fields.

With asynchronous writes (`async_storage_writes`) the data to write is one MsgStorageAppend to LOCAL_APPEND_THREAD, and
the entries to apply are one MsgStorageApply to LOCAL_APPLY_THREAD. Each carries responses, which must be delivered to
their addressees when the work is done. The next Ready may be taken before that. Upstream's scenarios show these two
messages. A member spares them, and reads the same from the fields (`RawNode.take_ready`).

    MsgStorageAppend   entries, snapshot, and the hard state (term, vote, commit) if it changed
        responses:     durable responses; then, to ourselves, "stable up to (index, term)"
    MsgStorageApply    committed entries
        responses:     to ourselves, "applied up to"

Rules
  * Appends are done in order, and so are applies; the two need not wait for each other. But a snapshot replaces all
    earlier applies that are not done: they are dropped, with their responses.
  * If `must_sync` is False, losing the write loses only the commit index.

Upstream: raft/rawnode.go, raft/doc.go.
"""

from typing import Final

from etcdkit.pb.raft_values import NO_ENTRIES, NO_MESSAGES, Entry, HardState, Message, Snapshot
from etcdkit.raft.constants import (
    LOCAL_APPEND_THREAD,
    LOCAL_APPLY_THREAD,
    MSG_STORAGE_APPEND,
    MSG_STORAGE_APPEND_RESP,
    MSG_STORAGE_APPLY,
    MSG_STORAGE_APPLY_RESP,
)
from etcdkit.raft.raft import Raft
from etcdkit.raft.read_only import ReadState

_NO_READ_STATES: Final[list[ReadState]] = []


class SoftState:
    """The leader and this node's role: not stored, and not needed after a crash."""

    __slots__ = ("leader_id", "role")

    def __init__(self, leader_id: int, role: int) -> None:
        self.leader_id = leader_id
        self.role = role


class Ready:
    """See the top of the file. `soft_state` and `hard_state` are None when unchanged."""

    __slots__ = (
        "soft_state",
        "hard_state",
        "read_states",
        "entries",
        "snapshot",
        "committed_entries",
        "messages",
        "durable_responses",
        "must_sync",
    )

    def __init__(self) -> None:
        """The lists are replaced, never changed: so the empty ones are shared."""
        self.soft_state: SoftState | None = None
        self.hard_state: HardState | None = None
        self.read_states = _NO_READ_STATES
        self.entries = NO_ENTRIES
        self.snapshot: Snapshot | None = None
        self.committed_entries = NO_ENTRIES
        self.messages = NO_MESSAGES
        self.durable_responses = NO_MESSAGES  # they may leave once the write is done
        self.must_sync = False

    @property
    def has_write(self) -> bool:
        """Whether there is something to write, or a response that must wait for earlier writes."""
        if self.entries or self.durable_responses:
            return True
        return self.hard_state is not None or self.snapshot is not None


def make_append(raft: Raft, ready: Ready) -> Message | None:
    """Return the write of `ready` with the responses that wait for it, or None if there is neither."""
    state = ready.hard_state
    if not ready.has_write:
        return None
    message = Message(
        MSG_STORAGE_APPEND, to=LOCAL_APPEND_THREAD, from_=raft.id, entries=ready.entries, snapshot=ready.snapshot
    )
    if state is not None:
        message.term = state.term
        message.vote = state.vote
        message.commit = state.commit
    message.responses = list_write_responses(raft, ready)
    return message


def list_write_responses(raft: Raft, ready: Ready) -> list[Message]:
    """Return the responses that wait for the write of `ready`. Our own comes last."""
    own = make_append_resp(raft, ready)
    return ready.durable_responses if own is None else [*ready.durable_responses, own]


def make_append_resp(raft: Raft, ready: Ready) -> Message | None:
    """Return the response that tells ourselves that the present unstable tail is on disk.

    While the tail is not empty, every append carries one, even an append without entries: a response of an older term
    is ignored (see `step`), and then a later one must replace it.
    """
    tail = raft.log.unstable.tail
    if not tail and ready.snapshot is None:
        return None
    message = Message(MSG_STORAGE_APPEND_RESP, to=raft.id, from_=LOCAL_APPEND_THREAD, term=raft.term)
    if tail:
        last = tail[-1]
        message.index = last.index
        message.log_term = last.term
    message.snapshot = ready.snapshot
    return message


def make_apply(raft: Raft, entries: list[Entry]) -> Message:
    response = make_apply_resp(raft, entries)
    return Message(MSG_STORAGE_APPLY, to=LOCAL_APPLY_THREAD, from_=raft.id, entries=entries, responses=[response])


def make_apply_resp(raft: Raft, entries: list[Entry]) -> Message:
    return Message(MSG_STORAGE_APPLY_RESP, to=raft.id, from_=LOCAL_APPLY_THREAD, entries=entries)
