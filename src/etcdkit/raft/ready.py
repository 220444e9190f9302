"""The work that a node gives to its caller: write, send, apply. One Ready is done in the order of its fields.

With asynchronous writes (`async_storage_writes`) the data to write is one MsgStorageAppend to LOCAL_APPEND_THREAD, and
the entries to apply are one MsgStorageApply to LOCAL_APPLY_THREAD. Each carries responses, which must be delivered to
their addressees when the work is done. The next Ready may be taken before that.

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

from etcdkit.pb.raft_values import Entry, HardState, Message, Snapshot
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
        "must_sync",
    )

    def __init__(self) -> None:
        self.soft_state: SoftState | None = None
        self.hard_state: HardState | None = None
        self.read_states: list[ReadState] = []
        self.entries: list[Entry] = []
        self.snapshot: Snapshot | None = None
        self.committed_entries: list[Entry] = []
        self.messages: list[Message] = []
        self.must_sync = False


def make_append(raft: Raft, ready: Ready) -> Message | None:
    """Return the write of `ready` with the responses that wait for it, or None if there is neither."""
    state = ready.hard_state
    responses = raft.messages_after_append
    if not (ready.entries or responses or state is not None or ready.snapshot is not None):
        return None
    message = Message(
        MSG_STORAGE_APPEND, to=LOCAL_APPEND_THREAD, from_=raft.id, entries=ready.entries, snapshot=ready.snapshot
    )
    if state is not None:
        message.term = state.term
        message.vote = state.vote
        message.commit = state.commit
    own = make_append_resp(raft, ready)
    message.responses = responses if own is None else [*responses, own]
    return message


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
