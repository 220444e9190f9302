"""The network between members: it loses, delays, repeats and blocks messages, at random or because the nemesis says so.

Rules
  * The receiver gets a copy: members share no objects, and an entry's `request` stays with the sender.
  * Proposals and snapshots are never repeated. The streams between members repeat nothing, and raft would take a
    repeated proposal for a new one. Raft must tolerate repeats of all other messages.
  * A snapshot is sent with the database that it was taken from; the sender is told whether it arrived. On a lossy
    network, it may take one for lost that arrives later.
  * If an append is lost, the sender is sometimes told (`report_unreachable`), as by a broken connection.
  * A member that is down refuses connections. The others learn that, unless its machine has lost power or is cut
    off, and they learn that a proposal to it was never sent. A cut may refuse connections, too, as a firewall does.
  * A stalled link loses nothing, and delivers its messages afterwards.
  * A member with another cluster id than the sender gets nothing, as with the real transport.
"""

import random
from collections.abc import Callable
from functools import partial
from typing import Final, Protocol

from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.constants import MESSAGE_NAMES, MSG_APP, MSG_PROP, MSG_SNAP
from sim.settings import Settings
from sim.trace import Trace
from sim.world.backend import Tables
from sim.world.clock import Schedule

# Longest delay of a message: enough to arrive in a later leader's term.
HELD_UP_SECONDS_MAX: Final = 3.0
# Longest transfer of a snapshot.
SNAPSHOT_SECONDS_MAX: Final = 0.5
UNSURE_SNAPSHOT_SHARE: Final = 0.3


type OnDone = Callable[[bool], None]


class RunningMember(Protocol):
    """A running member."""

    def receive(self, message: Message, tables: Tables | None, /) -> None: ...

    def report_unreachable(self, member_id: int, /) -> None: ...

    def report_unsent(self, proposal: Message, /) -> None: ...

    def report_down(self, member_id: int, /) -> None: ...

    def disconnected(self, member_id: int, /) -> None: ...

    def learn_of_removal(self) -> None: ...


class Network:
    """See the top of the file. The nemesis changes the public fields."""

    def __init__(
        self,
        schedule: Schedule,
        trace: Trace,
        rng: random.Random,
        settings: Settings,
        find: Callable[[int], RunningMember | None],
        cluster_of: Callable[[int], int] = lambda member: 0,
    ) -> None:
        self._schedule = schedule
        self._trace = trace
        self._rng = rng
        self._settings = settings
        self._find = find  # returns the running member of an id, if any
        self._cluster_of = cluster_of  # returns the cluster id on a member's disk
        self.loss = settings.loss
        self.duplication = settings.duplication
        self.reordering = settings.reordering
        self.cut: set[tuple[int, int]] = set()  # blocked directions: (from, to)
        self.stalled_until: dict[tuple[int, int], float] = {}  # by direction
        self.lag_seconds: dict[int, float] = {}  # added to all messages of a member

    def heal(self) -> None:
        self.stalled_until.clear()
        self.lag_seconds.clear()
        self.cut.clear()
        self.loss = self.duplication = self.reordering = 0.0

    def calm(self) -> None:
        """Return to the usual rates of this run."""
        self.loss = self._settings.loss
        self.duplication = self._settings.duplication
        self.reordering = self._settings.reordering

    def send(self, message: Message) -> None:
        self._send(message, None, None)

    def send_snapshot(self, message: Message, tables: Tables, on_done: OnDone) -> None:
        """Send a snapshot with its database; `on_done` tells whether it arrived."""
        self._send(message, tables, on_done)

    def tell_removed(self, by: int, member_id: int) -> None:
        """A member refuses the messages of a removed one, and tells it so, if nothing is in the way."""
        self._schedule.call_later(self._settings.delay_seconds, self._tell_removed, by, member_id)

    def _tell_removed(self, by: int, member_id: int) -> None:
        member = self._find(member_id)
        if (
            member is not None
            and not self.is_cut(by, member_id)
            and self._cluster_of(by) == self._cluster_of(member_id)
        ):
            member.learn_of_removal()

    def refuse(self, member_id: int, caller: int) -> None:
        """The streams between two members close, and the caller's next connection is refused."""
        process = self._find(caller)
        if process is not None:
            self._trace.add(caller, "refused", f"by {member_id}")
            delay = 2 * self._settings.delay_seconds * (0.5 + self._rng.random())
            self._schedule.call_later(delay, process.report_down, member_id)

    def is_cut(self, sender: int, to: int) -> bool:
        return (sender, to) in self.cut

    def _send(self, message: Message, tables: Tables | None, on_done: OnDone | None) -> None:
        rng, sender, to = self._rng, message.from_ or 0, message.to
        is_refused = message.type == MSG_PROP and self._find(to) is None
        if (sender, to) in self.cut or is_refused or (self.loss and rng.random() < self.loss):
            self._trace.add(sender, "lose", describe(message))
            self._lose(message, on_done)
            process = self._find(sender)
            if message.type == MSG_PROP and process is not None and rng.random() < 0.5:  # else a stream took it
                self._schedule.call_later(self._delay(message), process.report_unsent, message)
            return
        self._trace.add(sender, "send", describe(message))
        arrive = partial(self._arrive, self._cluster_of(sender))
        leaves_at = self._schedule.now + self.lag_seconds.get(sender, 0.0)
        if on_done is None:  # a snapshot has a connection of its own
            leaves_at = max(leaves_at, self.stalled_until.get((sender, to), 0.0))
        elif self.loss and rng.random() < UNSURE_SNAPSHOT_SHARE:
            self._schedule.call_later(self._delay(message), on_done, False)
            leaves_at, on_done = leaves_at + rng.random() * SNAPSHOT_SECONDS_MAX, None
        self._schedule.call_at(leaves_at + self._delay(message), arrive, copy_message(message), tables, on_done)
        if self.duplication and message.type not in (MSG_PROP, MSG_SNAP) and rng.random() < self.duplication:
            self._schedule.call_later(self._delay(message), arrive, copy_message(message), None, None)

    def _delay(self, message: Message) -> float:
        rng = self._rng
        if message.type == MSG_SNAP:
            return rng.random() * SNAPSHOT_SECONDS_MAX
        if self.reordering and rng.random() < self.reordering:
            return rng.random() * HELD_UP_SECONDS_MAX
        return self._settings.delay_seconds * (0.5 + rng.random())

    def _arrive(self, cluster_id: int, message: Message, tables: Tables | None, on_done: OnDone | None) -> None:
        receiver = self._find(message.to)
        if receiver is None or (message.from_, message.to) in self.cut or self._cluster_of(message.to) != cluster_id:
            self._lose(message, on_done)
            return
        receiver.receive(message, tables)
        if on_done is not None:
            self._schedule.call_later(self._delay(message), on_done, True)

    def _lose(self, message: Message, on_done: OnDone | None) -> None:
        delay = self._settings.delay_seconds
        if (message.from_, message.to) in self.cut or self._find(message.to) is None:
            self._schedule.call_later(delay, self._disconnect, message.from_, message.to)
        if on_done is not None:
            self._schedule.call_later(delay, on_done, False)
        elif message.type == MSG_APP and self._rng.random() < 0.5:
            self._schedule.call_later(delay, self._report_unreachable, message.from_, message.to)

    def _disconnect(self, sender: int, to: int) -> None:
        member = self._find(sender)
        if member is not None:
            member.disconnected(to)

    def _report_unreachable(self, sender: int, to: int) -> None:
        member = self._find(sender)
        if member is not None:
            member.report_unreachable(to)


def copy_message(message: Message) -> Message:
    """Return the message as the receiver gets it: its entries are copies, without `request`."""
    return Message(
        message.type,
        message.to,
        message.from_,
        message.term,
        message.log_term,
        message.index,
        [Entry(entry.term, entry.index, entry.type, entry.data) for entry in message.entries],
        message.commit,
        message.vote,
        message.snapshot,
        message.reject,
        message.reject_hint,
        message.context,
    )


def describe(message: Message) -> str:
    """Return the message's text for the trace, in fixed columns."""
    name = MESSAGE_NAMES[message.type][3:]
    text = (
        f"{message.from_}>{message.to} {name:<14} t{message.term} i{message.log_term}/{message.index} c{message.commit}"
    )
    if message.entries:
        text += f" +{len(message.entries)}"
    if message.snapshot is not None:
        text += f" s{message.snapshot.term}/{message.snapshot.index}"
    return text + (" no" if message.reject else "")
