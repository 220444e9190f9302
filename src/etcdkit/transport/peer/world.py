"""The context that all parts of the peer transport share: identity, loop, log, and the way to open connections."""

import asyncio
import logging
import random
from collections.abc import Coroutine, Sequence
from dataclasses import dataclass, field

from etcdkit.base.ids import format_id
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import MSG_PROP
from etcdkit.transport.peer.counters import PeerCounters
from etcdkit.transport.peer.receiver import Receiver
from etcdkit.transport.peer.settings import PeerIdentity, Timeouts
from etcdkit.transport.tls import TlsClient


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class World:
    """The shared objects, passed to every part."""

    loop: asyncio.AbstractEventLoop
    identity: PeerIdentity
    timeouts: Timeouts
    receiver: Receiver
    tls: TlsClient | None  # for peers with https; without it they are not reached
    counters: PeerCounters
    log: logging.Logger
    rng: random.Random
    tasks: TaskOwner
    snap_directory: str
    runs_etcdkit: dict[int, bool] = field(default_factory=dict)  # by member id, as its last request said
    reads_native: dict[int, bool] = field(default_factory=dict)  # the same, for our store's own format

    @property
    def own_id(self) -> str:
        return format_id(self.identity.member_id)

    def report_unsent(self, messages: Sequence[Message]) -> None:
        """These messages were dropped before their first byte. Raft itself repeats all but proposals."""
        for message in messages:
            if message.type == MSG_PROP:
                self.receiver.report_unsent(message)

    def start(self, work: Coroutine[object, object, None]) -> asyncio.Task[None]:
        return self.tasks.start(work)
