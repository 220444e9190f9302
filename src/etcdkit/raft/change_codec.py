"""Decodes and encodes the configuration changes in the log, which have two formats.

    v1  raftpb.ConfChange     one change, always simple; what etcd itself writes
    v2  raftpb.ConfChangeV2   any number of changes, with a way to go through a joint configuration

Rules
  * Both are decoded to the v2 form; a v1 change is a v2 change with one element and transition auto.
  * An empty v2 change means: leave the joint configuration.
  * Auto enters a joint configuration only if there is more than one change.

Upstream: raftpb/confchange.go.
"""

from typing import Final

from etcdkit.base.go.text import quote
from etcdkit.base.invariant import InvariantError
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, ENTRY_CONF_CHANGE_V2, Entry
from etcdkit.raft.confchange import Change

TRANSITION_AUTO: Final = 0
TRANSITION_JOINT_IMPLICIT: Final = 1
TRANSITION_JOINT_EXPLICIT: Final = 2

# The types that callers may pass. An Entry has its format in `type` and the waiting request in `request`.
type AnyConfChange = raft_pb2.ConfChange | raft_pb2.ConfChangeV2 | Entry


class LeaveOrChanges:
    """A decoded configuration change."""

    __slots__ = ("transition", "changes", "has_context")

    def __init__(self, transition: int, changes: list[Change], has_context: bool) -> None:
        self.transition = transition
        self.changes = changes
        self.has_context = has_context

    def leaves_joint(self) -> bool:
        # The context belongs to the application and has no meaning here.
        return self.transition == TRANSITION_AUTO and not self.changes

    def enters_joint(self) -> bool:
        return self.transition != TRANSITION_AUTO or len(self.changes) > 1

    def leaves_automatically(self) -> bool:
        return self.transition != TRANSITION_JOINT_EXPLICIT


def decode_change(change: AnyConfChange) -> LeaveOrChanges:
    """Return the decoded `change`."""
    if isinstance(change, Entry):
        return decode_entry(change)
    if isinstance(change, raft_pb2.ConfChange):
        return LeaveOrChanges(TRANSITION_AUTO, [(change.type, change.node_id)], bool(change.context))
    changes: list[Change] = [(single.type, single.node_id) for single in change.changes]
    return LeaveOrChanges(change.transition, changes, bool(change.context))


def decode_entry(entry: Entry) -> LeaveOrChanges:
    """Return the decoded change of `entry`, which has one of the two conf change types."""
    return decode_change(_parse(entry))


def encode_entry(change: AnyConfChange) -> Entry:
    """Return the entry that proposes `change`; an Entry is returned as it is."""
    if isinstance(change, Entry):
        return change
    if isinstance(change, raft_pb2.ConfChange):
        return Entry(type=ENTRY_CONF_CHANGE, data=change.SerializeToString())
    return Entry(type=ENTRY_CONF_CHANGE_V2, data=change.SerializeToString())


def _parse(entry: Entry) -> raft_pb2.ConfChange | raft_pb2.ConfChangeV2:
    if entry.type == ENTRY_CONF_CHANGE:
        return raft_pb2.ConfChange.FromString(entry.data)
    if entry.type == ENTRY_CONF_CHANGE_V2:
        return raft_pb2.ConfChangeV2.FromString(entry.data)
    raise InvariantError(f"entry {entry.index} of type {entry.type} is no conf change")


def describe_entry_change(entry: Entry) -> str:
    """Return the change in protobuf's text format on one line, as raft's log shows it."""
    return describe_pb(_parse(entry))


def describe_pb(change: raft_pb2.ConfChange | raft_pb2.ConfChangeV2) -> str:
    parts: list[str] = []
    if isinstance(change, raft_pb2.ConfChange):
        parts.append(_describe_single(change.type, change.node_id))
        if change.context:
            parts.append(f"context:{quote(change.context, hex_delete=True)}")
        if change.id:
            parts.append(f"id:{change.id}")
        return " ".join(parts)
    if change.HasField("transition"):
        parts.append(f"transition:{raft_pb2.ConfChangeTransition.Name(change.transition)}")
    parts.extend(f"changes:{{{_describe_single(single.type, single.node_id)}}}" for single in change.changes)
    if change.context:
        parts.append(f"context:{quote(change.context, hex_delete=True)}")
    return " ".join(parts)


def _describe_single(kind: raft_pb2.ConfChangeType.ValueType, member: int) -> str:
    return f"type:{raft_pb2.ConfChangeType.Name(kind)} node_id:{member}"
