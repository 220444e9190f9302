"""Message filter: checks each received message before raft sees it.

    refused     from a removed member, or addressed to another one: the sender gets an error
    dropped     of a type that is never sent over the network, or malformed: a bug, or the sender is not a member

raft trusts its peers: entries with gaps, or a message that claims to come from a storage thread, would stop the member.

Upstream: etcdserver.EtcdServer.Process.
"""

import json
from typing import Final, NamedTuple

from etcdkit.base.ids import format_id
from etcdkit.base.log import log_warn
from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import LOCAL_MESSAGES, LOCAL_THREADS, MESSAGE_NAMES, MSG_APP, MSG_PROP, MSG_SNAP
from etcdkit.transport.peer.world import World


class MessageRefusal(NamedTuple):
    """The HTTP answer for a message that is refused."""

    status: int
    text: str

    def body(self) -> bytes:
        return json.dumps({"message": self.text}, separators=(",", ":")).encode()


REMOVED: Final = MessageRefusal(403, "cannot process message from removed member")
NOT_OURS: Final = MessageRefusal(403, "cannot process message to mismatch member")


class MessageFilter:
    """Checks messages and gives the valid ones to the receiver."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._receiver = world.receiver
        self._own_id = world.identity.member_id

    def take(self, message: Message) -> MessageRefusal | None:
        """Give the message to the receiver, drop it, or return why it is refused."""
        refusal = self.check(message)
        if refusal is not None:
            return refusal
        if is_well_formed(message):
            self._receiver.receive(message)
        else:
            self._log("dropped a malformed Raft message", message)
        return None

    def check(self, message: Message) -> MessageRefusal | None:
        """Return why the message is refused, judged by its sender and its addressee alone."""
        if self._receiver.is_removed(message.from_):
            self._log("rejected Raft message from removed member", message)
            return REMOVED
        if message.to != self._own_id:
            self._log("rejected Raft message to mismatch member", message)
            return NOT_OURS
        return None

    def take_from_stream(self, message: Message, remote: int) -> None:
        """Do the same for a message from a stream, where no answer can be sent."""
        refusal = self.take(message)
        if refusal is not None:
            self._world.counters.received_failures[remote] += 1

    def _log(self, text: str, message: Message) -> None:
        log_warn(
            self._world.log,
            text,
            local_member_id=self._world.own_id,
            removed_member_id=format_id(message.from_),
            mismatch_member_id=format_id(message.to),
            message_type=name_of(message),
        )


def name_of(message: Message) -> str:
    return MESSAGE_NAMES[message.type] if message.type < len(MESSAGE_NAMES) else str(message.type)


def is_well_formed(message: Message) -> bool:
    """Return whether the message is safe for raft."""
    if message.type in LOCAL_MESSAGES or message.from_ in LOCAL_THREADS:
        return False
    if message.type == MSG_APP and message.entries:
        return _are_consecutive(message)
    if message.type == MSG_PROP:
        return bool(message.entries)
    if message.type == MSG_SNAP:
        return message.snapshot is not None and not message.snapshot.is_empty()
    return True


def _are_consecutive(message: Message) -> bool:
    """Return whether the entries follow `index` without gaps, with terms that neither fall nor pass the message's."""
    index, term = message.index, message.log_term
    for entry in message.entries:
        index += 1
        if entry.index != index or entry.term < term:
            return False
        term = entry.term
    return term <= message.term
