"""A peer: all connections to one other member, and the choice between them for each message.

    Peer     a member of our configuration
        MsgApp, MsgProp         > msgapp stream  \\  not attached: pipeline
        everything else         > message stream /
        (its two streams to us are dialled by readers)
    Remote   a member known only from its requests: pipeline

So heartbeats, votes and their responses never wait behind entries on a stream. Upstream sends MsgProp on the message
stream, but accepts any message on both.

Upstream: rafthttp/peer.go, remote.go.
"""

from collections.abc import Sequence

from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import MSG_APP, MSG_APP_RESP, MSG_PROP, MSG_SNAP
from etcdkit.transport.peer.client import ConnectionPool
from etcdkit.transport.peer.down_check import DownCheck
from etcdkit.transport.peer.message_filter import MessageFilter, name_of
from etcdkit.transport.peer.pipeline import Pipeline
from etcdkit.transport.peer.probe import Prober
from etcdkit.transport.peer.snapshot_post import OnDone, SnapshotDatabase, SnapshotPost
from etcdkit.transport.peer.status import PeerStatus
from etcdkit.transport.peer.stream_kind import MESSAGE_STREAM, MSGAPP_STREAM, STREAM_KINDS, StreamKind
from etcdkit.transport.peer.stream_reader import StreamReader
from etcdkit.transport.peer.stream_writer import OutgoingStream, StreamWriter
from etcdkit.transport.peer.urls import UrlPicker
from etcdkit.transport.peer.world import World


class Peer:
    """A member of our configuration. Raises UrlError if one of its URLs is not valid."""

    def __init__(self, member_id: int, urls: Sequence[str], *, world: World, message_filter: MessageFilter) -> None:
        self.member_id = member_id
        self._world = world
        self._traffic = world.counters.traffic[member_id]
        self._picker = UrlPicker(urls)
        log_info(world.log, "starting remote peer", remote_peer_id=format_id(member_id))
        self.status = PeerStatus(member_id, loop=world.loop, logger=world.log, counters=world.counters)
        self._connections = ConnectionPool(world)
        self._pipeline = Pipeline(
            member_id, world=world, picker=self._picker, status=self.status, connections=self._connections
        )
        self._snapshots = SnapshotPost(member_id, world=world, picker=self._picker, status=self.status)
        self._prober = Prober(member_id, world=world, picker=self._picker, connections=self._connections)
        self._down_check = DownCheck(member_id, world=world, picker=self._picker)
        self._writers = {
            kind: StreamWriter(kind, member_id, world=world, status=self.status, down_check=self._down_check)
            for kind in STREAM_KINDS
        }
        self._append_writer, self._message_writer = self._writers[MSGAPP_STREAM], self._writers[MESSAGE_STREAM]
        self._readers = [
            StreamReader(
                kind,
                member_id,
                world=world,
                picker=self._picker,
                status=self.status,
                down_check=self._down_check,
                message_filter=message_filter,
            )
            for kind in STREAM_KINDS
        ]
        log_info(world.log, "started remote peer", remote_peer_id=format_id(member_id))

    def send(self, messages: list[Message]) -> None:
        appends: list[Message] = []
        proposals: list[Message] = []
        others: list[Message] = []
        for message in leave_out_covered(messages):
            (appends if message.type == MSG_APP else proposals if message.type == MSG_PROP else others).append(message)
        if appends:
            self._traffic.sent_appends += len(appends)
            self._send_on(self._append_writer, appends)
        if others:
            self._send_on(self._message_writer, others)
        if proposals:
            self._send_on(self._append_writer, proposals)

    def send_snapshot(self, message: Message, database: SnapshotDatabase, on_done: OnDone | None) -> None:
        self._snapshots.send(message, database, on_done)

    def attach(self, kind: StreamKind, stream: OutgoingStream) -> StreamWriter:
        """Use a connection on which the peer asked for a stream; return the writer, which must learn when it ends."""
        writer = self._writers[kind]
        writer.attach(stream)
        return writer

    def update(self, urls: Sequence[str]) -> None:
        self._picker.update(urls)

    def close(self) -> None:
        log_info(self._world.log, "stopping remote peer", remote_peer_id=format_id(self.member_id))
        self._down_check.close()
        for writer in self._writers.values():
            writer.close()
        self._pipeline.close()
        self._snapshots.close()
        self._prober.close()
        for reader in self._readers:
            reader.close()
        self._connections.close()
        self.status.close()
        log_info(self._world.log, "stopped remote peer", remote_peer_id=format_id(self.member_id))

    def _send_on(self, writer: StreamWriter, messages: list[Message]) -> None:
        is_attached = writer.is_attached
        count = writer.send(messages) if is_attached else _post_all(self._pipeline, messages)
        if count < len(messages):
            self._lost(messages[count:], writer.kind.name if is_attached else "pipeline")

    def _lost(self, messages: list[Message], name: str) -> None:
        """A send buffer is full: drop the messages, and log it once."""
        self._world.counters.sent_failures[self.member_id] += len(messages)
        if self.status.is_active:
            log_warn(
                self._world.log,
                "dropped internal Raft message since sending buffer is full",
                message_type=name_of(messages[0]),
                local_member_id=self._world.own_id,
                **{"from": format_id(messages[0].from_)},
                remote_peer_id=format_id(self.member_id),
                remote_peer_name=name,
                remote_peer_active=True,
            )
        _report_lost(self._world, self.member_id, messages)


class Remote:
    """A member that may not be in our configuration (yet): messages to it are posted one by one."""

    def __init__(self, member_id: int, urls: Sequence[str], *, world: World) -> None:
        self.member_id = member_id
        self._world = world
        picker = UrlPicker(urls)
        self._connections = ConnectionPool(world)
        self._pipeline = Pipeline(member_id, world=world, picker=picker, status=None, connections=self._connections)
        self._snapshots = SnapshotPost(member_id, world=world, picker=picker, status=None)

    def send(self, messages: list[Message]) -> None:
        messages = leave_out_covered(messages)
        count = _post_all(self._pipeline, messages)
        if count < len(messages):
            self._world.counters.sent_failures[self.member_id] += len(messages) - count
            _report_lost(self._world, self.member_id, messages[count:])

    def send_snapshot(self, message: Message, database: SnapshotDatabase, on_done: OnDone | None) -> None:
        self._snapshots.send(message, database, on_done)

    def close(self) -> None:
        self._pipeline.close()
        self._snapshots.close()
        self._connections.close()


def group_by_member(messages: Sequence[Message]) -> dict[int, list[Message]]:
    """Return the messages that each member must get, in their order."""
    by_member: dict[int, list[Message]] = {}
    for message in messages:
        by_member.setdefault(message.to, []).append(message)
    return by_member


def leave_out_covered(messages: list[Message]) -> list[Message]:
    """Drop messages that a later message of the same batch, to the same member, makes unnecessary.

    acknowledgements   if a later one of the same term confirms at least the same index. Rejections always stay,
                       because the leader waits for the answer to each probe.
                       Upstream keeps only the last MsgAppResp of a batch.
    appends            without entries, if a later one has the same index: commit indexes never fall.
    """
    if len(messages) < 2:
        return messages
    kept: list[Message] = []
    term = index = append_term = append_index = -1
    for message in reversed(messages):
        if message.type == MSG_APP_RESP and not message.reject:
            if message.term == term and message.index <= index:
                continue
            term, index = message.term, message.index
        elif message.type == MSG_APP:
            if not message.entries and message.term == append_term and message.index == append_index:
                continue
            append_term, append_index = message.term, message.index
        kept.append(message)
    kept.reverse()
    return kept


def _post_all(pipeline: Pipeline, messages: list[Message]) -> int:
    """Post the messages; return how many were accepted, counted from the first."""
    for count, message in enumerate(messages):
        if not pipeline.post(message):
            return count
    return len(messages)


def _report_lost(world: World, member_id: int, messages: list[Message]) -> None:
    world.receiver.report_unreachable(member_id)
    world.report_unsent(messages)
    if any(message.type == MSG_SNAP for message in messages):
        world.receiver.report_snapshot(member_id, False)
