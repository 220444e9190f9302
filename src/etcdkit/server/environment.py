"""The environment of a server: everything that it does not decide itself.

`embed` gives it the real one, the simulator a virtual one. So both run the same server.

That way the simulator also tests how the parts are connected. It needs a disk, a store and a network of its own: with
real ones, a run would take minutes.
"""

import asyncio
import logging
import random
from collections.abc import Callable
from dataclasses import dataclass, field

from etcdkit.base.log.start_progress import StartProgress
from etcdkit.server.consensus.disk_thread import DiskJobs
from etcdkit.server.core_wait import ThreadWait
from etcdkit.server.membership.leader_view import PeerFetch
from etcdkit.server.space.record import RecordKeeper
from etcdkit.state.mvcc.answer import SLICE_KVS
from etcdkit.storage.volume_plan import Volumes
from etcdkit.transport.peer import PeerNetwork
from etcdkit.transport.peer.receiver import Receiver


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class Environment:
    """Files that stay open (WAL, snapshots, backend) come with `bootstrap.recover.Recovered`."""

    loop: asyncio.AbstractEventLoop  # timers, tasks, and a clock that never goes back
    wall_ns: Callable[[], int]  # time of day, in nanoseconds since 1970
    stopwatch: Callable[[], float]  # seconds, for short durations
    random: random.Random
    disk: DiskJobs  # runs blocking jobs, one after the other
    snapshot_disk: DiskJobs  # the same for own `.snap` files and the purge, which must not delay the WAL
    connect: Callable[[Receiver], PeerNetwork]  # makes the connections to the other members
    fetch: PeerFetch  # sends an HTTP request to another member's peer port
    log: logging.Logger
    thread_wait: ThreadWait = field(default_factory=lambda: ThreadWait(""))  # how long the loop waits for a core
    start_progress: StartProgress = field(default_factory=StartProgress)
    space_record: RecordKeeper = field(default_factory=RecordKeeper)
    measure_volumes: Callable[[], Volumes] = Volumes  # may raise OSError
    slice_kvs: int = SLICE_KVS  # keys that long work takes in one turn
