"""Raft's data types (entries, messages, states) as plain Python classes, with their encoding on the wire and on disk.

Raft, the WAL and the peer transport exchange these objects. They are not protobuf messages, because the hot path uses
several of them per write.

Go's encoder writes every non-nullable field, even if it is zero. So do the encoders here: their output is byte for byte
what etcd writes. The decoders accept both forms.

Upstream: raft/raftpb/raft.proto.
"""

from functools import lru_cache
from typing import Final

from etcdkit.base.varint import encode_varint
from etcdkit.pb import raft_pb2
from etcdkit.pb.field_reader import LENGTH_DELIMITED, VARINT, FieldReader

ENTRY_NORMAL: Final = 0
ENTRY_CONF_CHANGE: Final = 1
ENTRY_CONF_CHANGE_V2: Final = 2

# The snapshot field of a message without a snapshot: it is not nullable in 3.5, so Go writes one of zeros.
_NO_SNAPSHOT: Final = b"\x4a\x0a\x12\x08\x0a\x02\x28\x00\x10\x00\x18\x00"

# The tags of raftpb.Entry.
_ENTRY_TYPE: Final = 1 << 3 | VARINT
_ENTRY_TERM: Final = 2 << 3 | VARINT
_ENTRY_INDEX: Final = 3 << 3 | VARINT
_ENTRY_DATA: Final = 4 << 3 | LENGTH_DELIMITED
# Those of raftpb.Message that come over the network.
_TYPE: Final = 1 << 3 | VARINT
_TO: Final = 2 << 3 | VARINT
_FROM: Final = 3 << 3 | VARINT
_TERM: Final = 4 << 3 | VARINT
_LOG_TERM: Final = 5 << 3 | VARINT
_INDEX: Final = 6 << 3 | VARINT
_ENTRIES: Final = 7 << 3 | LENGTH_DELIMITED
_COMMIT: Final = 8 << 3 | VARINT
_SNAPSHOT: Final = 9 << 3 | LENGTH_DELIMITED
_REJECT: Final = 10 << 3 | VARINT
_REJECT_HINT: Final = 11 << 3 | VARINT
_CONTEXT: Final = 12 << 3 | LENGTH_DELIMITED

_MSG_SNAP: Final[int] = raft_pb2.MsgSnap
_MESSAGE_TYPE_MAX: Final[int] = max(raft_pb2.MessageType.values())


class Entry:
    """One log entry. Never changed after it is appended, except for `request`.

    `request` is the decoded request and its waiter, so that the member that proposed an entry need not decode `data`
    again to apply it. It is never sent, never stored, and None after a restart.
    """

    __slots__ = ("term", "index", "type", "data", "request")

    def __init__(
        self, term: int = 0, index: int = 0, type: int = ENTRY_NORMAL, data: bytes = b"", request: object = None
    ) -> None:
        self.term = term
        self.index = index
        self.type = type
        self.data = data
        self.request = request

    def __repr__(self) -> str:
        return f"Entry(term={self.term}, index={self.index}, type={self.type}, data={self.data!r})"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Entry) and (self.term, self.index, self.type, self.data) == (
            other.term,
            other.index,
            other.type,
            other.data,
        )

    __hash__ = None  # type: ignore[assignment]

    def encode(self) -> bytes:
        """Return the entry as raftpb.Entry. `Data` is nullable: left out when empty, as Go leaves out nil."""
        return self.encode_head() + self.data

    def encode_head(self) -> bytes:
        """Return the encoding up to the data, which stands last and may be too large to copy."""
        kind, term, index = encode_varint(self.type), encode_varint(self.term), encode_varint(self.index)
        if not self.data:
            return b"\x08%b\x10%b\x18%b" % (kind, term, index)
        return b"\x08%b\x10%b\x18%b\x22%b" % (kind, term, index, encode_varint(len(self.data)))

    @staticmethod
    def decode(data: bytes) -> Entry:
        """Return the entry that `data` holds. Raise google.protobuf.message.DecodeError on garbage."""
        return Entry.decode_part(data, 0, len(data))

    @staticmethod
    def decode_part(data: bytes, start: int, end: int) -> Entry:
        """As `decode`, for `data[start:end]`. An unknown type is ignored, like an unknown field."""
        entry = Entry()
        field = FieldReader(data, start, end)
        while field.read():
            if field.tag == _ENTRY_TYPE and field.number <= ENTRY_CONF_CHANGE_V2:
                entry.type = field.number
            elif field.tag == _ENTRY_TERM:
                entry.term = field.number
            elif field.tag == _ENTRY_INDEX:
                entry.index = field.number
            elif field.tag == _ENTRY_DATA:
                entry.data = field.content()
        return entry

    @staticmethod
    def from_pb(message: raft_pb2.Entry) -> Entry:
        return Entry(message.Term, message.Index, message.Type, message.Data)


class HardState:
    """The state that must survive a crash: the newest term, the vote in it, and the commit index."""

    __slots__ = ("term", "vote", "commit")

    def __init__(self, term: int = 0, vote: int = 0, commit: int = 0) -> None:
        self.term = term
        self.vote = vote
        self.commit = commit

    def __repr__(self) -> str:
        return f"HardState(term={self.term}, vote={self.vote}, commit={self.commit})"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, HardState) and (self.term, self.vote, self.commit) == (
            other.term,
            other.vote,
            other.commit,
        )

    __hash__ = None  # type: ignore[assignment]

    def is_empty(self) -> bool:
        return not (self.term or self.vote or self.commit)

    def encode(self) -> bytes:
        return self.encode_head() + encode_varint(self.commit)

    def encode_head(self) -> bytes:
        """Return the encoding up to the commit index, which changes most often and stands last."""
        return b"\x08" + encode_varint(self.term) + b"\x10" + encode_varint(self.vote) + b"\x18"

    @staticmethod
    def decode(data: bytes) -> HardState:
        message = raft_pb2.HardState.FromString(data)
        return HardState(message.term, message.vote, message.commit)


class ConfState:
    """The voters and learners of a configuration; `voters_outgoing` is empty except in a joint one."""

    __slots__ = ("voters", "learners", "voters_outgoing", "learners_next", "auto_leave")

    def __init__(
        self,
        voters: list[int] | None = None,
        learners: list[int] | None = None,
        voters_outgoing: list[int] | None = None,
        learners_next: list[int] | None = None,
        auto_leave: bool = False,
    ) -> None:
        self.voters = voters or []
        self.learners = learners or []
        self.voters_outgoing = voters_outgoing or []
        self.learners_next = learners_next or []
        self.auto_leave = auto_leave

    def __repr__(self) -> str:
        return (
            f"ConfState(voters={self.voters}, learners={self.learners}, voters_outgoing={self.voters_outgoing}, "
            f"learners_next={self.learners_next}, auto_leave={self.auto_leave})"
        )

    def __eq__(self, other: object) -> bool:
        """Compare as sets: the order of the ids does not matter."""
        return isinstance(other, ConfState) and self._as_sets() == other._as_sets()

    __hash__ = None  # type: ignore[assignment]

    def _as_sets(self) -> tuple[list[int], list[int], list[int], list[int], bool]:
        return (
            sorted(self.voters),
            sorted(self.learners),
            sorted(self.voters_outgoing),
            sorted(self.learners_next),
            self.auto_leave,
        )

    def to_pb(self) -> raft_pb2.ConfState:
        return raft_pb2.ConfState(
            voters=self.voters,
            learners=self.learners,
            voters_outgoing=self.voters_outgoing,
            learners_next=self.learners_next,
            auto_leave=self.auto_leave,
        )

    @staticmethod
    def from_pb(message: raft_pb2.ConfState) -> ConfState:
        return ConfState(
            list(message.voters),
            list(message.learners),
            list(message.voters_outgoing),
            list(message.learners_next),
            message.auto_leave,
        )


class Snapshot:
    """A point of the log and, in `data`, what the state machine needs besides its database (the v2 store's JSON)."""

    __slots__ = ("data", "index", "term", "conf_state")

    def __init__(self, data: bytes = b"", index: int = 0, term: int = 0, conf_state: ConfState | None = None) -> None:
        self.data = data
        self.index = index
        self.term = term
        self.conf_state = conf_state or ConfState()

    def __repr__(self) -> str:
        return f"Snapshot(index={self.index}, term={self.term}, conf_state={self.conf_state}, {len(self.data)} bytes)"

    def is_empty(self) -> bool:
        return self.index == 0

    def to_pb(self) -> raft_pb2.Snapshot:
        return raft_pb2.Snapshot(
            data=self.data or None,
            metadata=raft_pb2.SnapshotMetadata(conf_state=self.conf_state.to_pb(), index=self.index, term=self.term),
        )

    @staticmethod
    def from_pb(message: raft_pb2.Snapshot) -> Snapshot:
        metadata = message.metadata
        return Snapshot(message.data, metadata.index, metadata.term, ConfState.from_pb(metadata.conf_state))


class Message:
    """One message between raft nodes, or between a node and its own storage threads. Fields as in raftpb.Message."""

    __slots__ = (
        "type",
        "to",
        "from_",
        "term",
        "log_term",
        "index",
        "entries",
        "commit",
        "vote",
        "snapshot",
        "reject",
        "reject_hint",
        "context",
        "responses",
    )

    def __init__(
        self,
        type: int,
        to: int = 0,
        from_: int = 0,
        term: int = 0,
        log_term: int = 0,
        index: int = 0,
        entries: list[Entry] | None = None,
        commit: int = 0,
        vote: int = 0,
        snapshot: Snapshot | None = None,
        reject: bool = False,
        reject_hint: int = 0,
        context: bytes = b"",
        responses: list[Message] | None = None,
    ) -> None:
        self.type = type
        self.to = to
        self.from_ = from_
        self.term = term
        self.log_term = log_term
        self.index = index
        self.entries = entries or NO_ENTRIES
        self.commit = commit
        self.vote = vote
        self.snapshot = snapshot
        self.reject = reject
        self.reject_hint = reject_hint
        self.context = context
        self.responses = responses or NO_MESSAGES

    def __repr__(self) -> str:
        name = raft_pb2.MessageType.Name(self.type)  # type: ignore[arg-type]
        return f"Message({name}, {self.from_:x}->{self.to:x}, term={self.term}, index={self.index})"

    def encode(self) -> bytes:
        """Return the message as raftpb.Message of 3.5, which every version reads."""
        parts = [
            b"\x08%b%b\x20%b\x28%b\x30%b"
            % (
                encode_varint(self.type),
                _encode_addresses(self.to, self.from_),
                encode_varint(self.term),
                encode_varint(self.log_term),
                encode_varint(self.index),
            )
        ]
        for entry in self.entries:
            head = entry.encode_head()
            parts += (b"\x3a" + encode_varint(len(head) + len(entry.data)), head, entry.data)
        snapshot = _NO_SNAPSHOT
        if self.snapshot is not None:
            snapshot = _encode_field(b"\x4a", self.snapshot.to_pb().SerializeToString())
        parts.append(
            b"\x40%b%b\x50%b\x58%b"
            % (encode_varint(self.commit), snapshot, encode_varint(self.reject), encode_varint(self.reject_hint))
        )
        if self.context:
            parts.append(_encode_field(b"\x62", self.context))
        if self.vote:
            parts.append(b"\x68" + encode_varint(self.vote))
        for response in self.responses:
            parts.append(_encode_field(b"\x72", response.encode()))
        return b"".join(parts)

    @staticmethod
    def decode(data: bytes) -> Message:
        """Return the message of another member. Raise google.protobuf.message.DecodeError on garbage.

        The snapshot is decoded only in a MsgSnap. `vote` and `responses` are for the node's own threads and never come
        over the network. An unknown type becomes MsgHup, which no member may send.
        """
        message = Message(0)
        entries: list[Entry] = []
        snapshot_start = snapshot_end = 0
        field = FieldReader(data, 0, len(data))
        while field.read():
            tag = field.tag
            if tag == _TYPE and field.number <= _MESSAGE_TYPE_MAX:
                message.type = field.number
            elif tag == _TO:
                message.to = field.number
            elif tag == _FROM:
                message.from_ = field.number
            elif tag == _TERM:
                message.term = field.number
            elif tag == _LOG_TERM:
                message.log_term = field.number
            elif tag == _INDEX:
                message.index = field.number
            elif tag == _ENTRIES:
                entries.append(Entry.decode_part(data, field.start, field.end))
            elif tag == _COMMIT:
                message.commit = field.number
            elif tag == _SNAPSHOT:
                snapshot_start, snapshot_end = field.start, field.end
            elif tag == _REJECT:
                message.reject = field.number != 0
            elif tag == _REJECT_HINT:
                message.reject_hint = field.number
            elif tag == _CONTEXT:
                message.context = field.content()
        message.entries = entries
        if message.type == _MSG_SNAP:
            message.snapshot = Snapshot.from_pb(raft_pb2.Snapshot.FromString(data[snapshot_start:snapshot_end]))
        return message

    def to_pb(self) -> raft_pb2.Message:
        message = raft_pb2.Message(
            type=self.type,  # type: ignore[arg-type]
            to=self.to,
            term=self.term,
            logTerm=self.log_term,
            index=self.index,
            entries=[
                raft_pb2.Entry(Term=e.term, Index=e.index, Type=e.type, Data=e.data or None)  # type: ignore[arg-type]
                for e in self.entries
            ],
            commit=self.commit,
            vote=self.vote,
            snapshot=self.snapshot.to_pb() if self.snapshot is not None else None,
            reject=self.reject,
            rejectHint=self.reject_hint,
            context=self.context or None,
            responses=[response.to_pb() for response in self.responses],
        )
        setattr(message, "from", self.from_)
        return message

    @staticmethod
    def from_pb(message: raft_pb2.Message) -> Message:
        return Message(
            type=message.type,
            to=message.to,
            from_=getattr(message, "from"),
            term=message.term,
            log_term=message.logTerm,
            index=message.index,
            entries=[Entry.from_pb(entry) for entry in message.entries],
            commit=message.commit,
            vote=message.vote,
            snapshot=Snapshot.from_pb(message.snapshot) if message.HasField("snapshot") else None,
            reject=message.reject,
            reject_hint=message.rejectHint,
            context=message.context,
            responses=[Message.from_pb(response) for response in message.responses],
        )


# Most messages have neither, and share these. Never change them.
NO_ENTRIES: Final[list[Entry]] = []
NO_MESSAGES: Final[list[Message]] = []


@lru_cache(maxsize=64)
def _encode_addresses(to: int, from_: int) -> bytes:
    """An id has ten bytes, so the two took longer than the rest of a message."""
    return b"\x10%b\x18%b" % (encode_varint(to), encode_varint(from_))


def _encode_field(tag: bytes, content: bytes) -> bytes:
    return b"%b%b%b" % (tag, encode_varint(len(content)), content)
