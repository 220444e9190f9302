"""A cluster of raft nodes without clock, network or disk: every step happens only when the scenario says so.

Sent messages are kept in one list, in their order, until they are delivered or dropped. The state machine of each node
appends the data of every applied entry; the leader can send any state of its history as a snapshot.
"""

from dataclasses import dataclass, field, replace

from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import (
    ENTRY_CONF_CHANGE,
    ENTRY_NORMAL,
    ConfState,
    Entry,
    HardState,
    Message,
    Snapshot,
)
from etcdkit.raft.config import RaftConfig
from etcdkit.raft.constants import LOCAL_APPEND_THREAD, LOCAL_APPLY_THREAD, LOCAL_THREADS, MSG_SNAP
from etcdkit.raft.describe import describe_message, describe_ready
from etcdkit.raft.errors import RaftError
from etcdkit.raft.rawnode import RawNode
from etcdkit.raft.sizes import NO_LIMIT
from etcdkit.raft.storage import MemoryStorage
from tools.scenario.output import Output
from tools.scenario.script import ScriptError

# Defaults for the nodes of scenarios: an election timeout of three ticks, and a heartbeat at each tick.
ELECTION_TICK = 3
HEARTBEAT_TICK = 1


class NoChance:
    """Constant random numbers: scenarios that depend on election timeouts set them by a command."""

    def randrange(self, stop: int) -> int:
        return stop - 1


@dataclass(slots=True)
class Node:
    config: RaftConfig
    storage: MemoryStorage
    history: list[Snapshot]  # the applied states; the latest is the snapshot for other nodes
    raw: RawNode
    append_work: list[Message] = field(default_factory=list)
    apply_work: list[Message] = field(default_factory=list)

    @property
    def id(self) -> int:
        return self.config.id


def default_config(output: Output) -> RaftConfig:
    """Return the initial settings for add-nodes."""
    return RaftConfig(
        id=1,
        election_tick=ELECTION_TICK,
        heartbeat_tick=HEARTBEAT_TICK,
        storage=MemoryStorage(),
        rng=NoChance(),
        logger=output,
        async_storage_writes=False,
        max_size_per_message=NO_LIMIT,
        max_inflight_messages=(1 << 31) - 1,
        check_quorum=False,
        pre_vote=False,
    )


class Cluster:
    def __init__(self, output: Output) -> None:
        self.output = output
        self.nodes: list[Node] = []
        self.messages: list[Message] = []

    def node(self, member: int) -> Node:
        if not 1 <= member <= len(self.nodes):
            raise ScriptError(f"there is no node {member}")
        return self.nodes[member - 1]

    def check_invariants(self) -> None:
        for node in self.nodes:
            node.raw.check_invariants()
            node.storage.check_invariants()

    # Nodes

    def add_node(self, template: RaftConfig, snapshot: Snapshot) -> None:
        storage = MemoryStorage()
        if snapshot.conf_state != ConfState() or snapshot.index or snapshot.data:
            if snapshot.index <= 1:
                raise ScriptError("index must be specified as > 1 due to bootstrap")
            snapshot.term = 1
            storage.apply_snapshot(snapshot)
        history = [snapshot]
        config = replace(template, id=len(self.nodes) + 1, storage=storage, get_snapshot=lambda: history[-1])
        self.nodes.append(Node(config, storage, history, RawNode(config)))

    # Ready

    def process_ready(self, node: Node) -> None:
        ready = node.raw.ready()
        self.output.write(describe_ready(ready))
        is_async = node.config.async_storage_writes
        if not is_async:
            self._append(node, ready.hard_state, ready.entries, ready.snapshot)
            self._apply(node, ready.committed_entries)
        for message in ready.messages:
            if message.to == LOCAL_APPEND_THREAD:
                node.append_work.append(message)
            elif message.to == LOCAL_APPLY_THREAD:
                node.apply_work.append(message)
            else:
                self.messages.append(message)
        if not is_async:
            node.raw.advance()

    def process_append_thread(self, node: Node) -> None:
        if not node.append_work:
            self.output.write("no append work to perform")
            return
        message = node.append_work.pop(0)
        responses = self._begin_work(message)
        state = HardState(message.term, message.vote, message.commit)
        self._append(node, state, message.entries, message.snapshot)
        self._finish_work(responses)

    def process_apply_thread(self, node: Node) -> None:
        if not node.apply_work:
            self.output.write("no apply work to perform")
            return
        message = node.apply_work.pop(0)
        responses = self._begin_work(message)
        self._apply(node, message.entries)
        self._finish_work(responses)

    def _begin_work(self, message: Message) -> list[Message]:
        responses, message.responses = message.responses, []
        self.output.write("Processing:\n" + describe_message(message) + "\n")
        return responses

    def _finish_work(self, responses: list[Message]) -> None:
        self.output.write("Responses:\n" + "".join(describe_message(response) + "\n" for response in responses))
        self.messages.extend(responses)

    def _append(self, node: Node, state: HardState | None, entries: list[Entry], snapshot: Snapshot | None) -> None:
        if state is not None and not state.is_empty():
            node.storage.set_hard_state(state)
        if snapshot is not None:
            if entries:
                raise ScriptError("can't apply snapshot and entries at the same time")
            node.storage.apply_snapshot(snapshot)
            node.history.append(snapshot)
        node.storage.append(entries)

    def _apply(self, node: Node, entries: list[Entry]) -> None:
        for entry in entries:
            last = node.history[-1]
            conf_state = last.conf_state
            update = entry.data
            if entry.type != ENTRY_NORMAL:
                conf_state = node.raw.apply_conf_change(entry)
                update = _change_context(entry)
            node.history.append(Snapshot(last.data + update, entry.index, entry.term, conf_state))

    # Messages

    def waiting_messages(self, member: int) -> list[Message]:
        return [message for message in self.messages if message.to == member]

    def deliver(self, member: int, kind: int | None = None, *, drop: bool = False) -> int:
        """Deliver or drop the messages that wait for `member`; return their number.

        Messages from a node's own storage threads are never dropped, because those threads are reliable.
        """
        taken: list[Message] = []
        kept: list[Message] = []
        for message in self.messages:
            is_chosen = message.to == member and (kind is None or message.type == kind)
            (taken if is_chosen and not (drop and _is_local(message)) else kept).append(message)
        self.messages = kept
        for message in taken:
            if drop:
                self.output.write("dropped: ")
            self.output.write(describe_message(message) + "\n")
            if drop:
                continue
            try:
                self.node(member).raw.step(message)
            except RaftError as error:
                self.output.write(f"{error}\n")
        return len(taken)

    def send_snapshot(self, sender: Node, receiver: int) -> None:
        message = Message(
            MSG_SNAP,
            to=receiver,
            from_=sender.id,
            term=sender.raw.basic_status().term,
            snapshot=sender.history[-1],
        )
        self.messages.append(message)
        self.output.write(describe_message(message))

    # All steps

    def stabilize(self, nodes: list[Node]) -> None:
        """Process everything at `nodes` until nothing is left to do."""
        while True:
            is_done = True
            for node in nodes:
                if node.raw.has_ready():
                    is_done = False
                    self.output.write(f"> {node.id} handling Ready\n")
                    with self.output.indented():
                        self.process_ready(node)
            for node in nodes:
                if self.waiting_messages(node.id):
                    is_done = False
                    self.output.write(f"> {node.id} receiving messages\n")
                    with self.output.indented():
                        self.deliver(node.id)
            for node in nodes:
                if node.append_work:
                    is_done = False
                    self.output.write(f"> {node.id} processing append thread\n")
                    while node.append_work:
                        with self.output.indented():
                            self.process_append_thread(node)
            for node in nodes:
                if node.apply_work:
                    is_done = False
                    self.output.write(f"> {node.id} processing apply thread\n")
                    while node.apply_work:
                        with self.output.indented():
                            self.process_apply_thread(node)
            if is_done:
                return


def _is_local(message: Message) -> bool:
    return message.from_ == message.to or message.from_ in LOCAL_THREADS or message.to in LOCAL_THREADS


def _change_context(entry: Entry) -> bytes:
    if entry.type == ENTRY_CONF_CHANGE:
        return raft_pb2.ConfChange.FromString(entry.data).context
    return raft_pb2.ConfChangeV2.FromString(entry.data).context
