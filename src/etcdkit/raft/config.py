"""The settings of a raft node. The random number generator and the log are passed in.

The defaults are those of etcd's server (server/etcdserver/raft.go), if it sets any.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Protocol

from etcdkit.base.rng import Random
from etcdkit.pb.raft_values import Snapshot
from etcdkit.raft.constants import LOCAL_THREADS, NO_MEMBER
from etcdkit.raft.sizes import NO_LIMIT
from etcdkit.raft.storage import MemoryStorage

# Reads confirmed by a round of heartbeats, or by the leader's lease (trusting the clocks).
SAFE: Final = 0
LEASE_BASED: Final = 1


class Logger(Protocol):
    """Receives raft's log lines; logging.Logger fits. A normal write logs nothing."""

    def debug(self, text: str, /) -> None: ...

    def info(self, text: str, /) -> None: ...

    def warning(self, text: str, /) -> None: ...

    def error(self, text: str, /) -> None: ...


class SilentLogger:
    """Drops every line."""

    def debug(self, text: str, /) -> None:
        return None

    def info(self, text: str, /) -> None:
        return None

    def warning(self, text: str, /) -> None:
        return None

    def error(self, text: str, /) -> None:
        return None


SILENT: Final = SilentLogger()


@dataclass(frozen=True, slots=True)
class RaftConfig:
    """The settings of one node. A follower without a leader starts an election after `election_tick` ticks or more."""

    id: int
    election_tick: int
    heartbeat_tick: int
    storage: MemoryStorage
    rng: Random
    logger: Logger = SILENT
    # Returns the snapshot for a member that is behind, or raises SnapshotTemporarilyUnavailable. None: the storage's.
    get_snapshot: Callable[[], Snapshot] | None = None
    # The last entry that the state machine already holds: raft does not hand it out again.
    applied: int = 0
    # True: appends and applies are messages to LOCAL_APPEND_THREAD and LOCAL_APPLY_THREAD, and the caller steps their
    # responses when they are done. False: the caller finishes each Ready and calls advance().
    async_storage_writes: bool = True
    # True: a new commit index is written even if nothing else is. False: it waits for the next write. After a crash it
    # is learnt again (paper, figure 2: it is volatile), and every entry needs one message less.
    write_bare_commits: bool = True
    # True: every append is answered. False: an append is not answered if it only moves our commit index and the entries
    # before it were acknowledged, because the answer would tell the leader nothing (see `following`).
    answer_bare_commits: bool = True
    # Maximum bytes of entries in one MsgApp, and in one Ready's committed entries (None: the same).
    max_size_per_message: int = 1 << 20
    max_committed_size_per_ready: int | None = None
    # Maximum bytes of uncommitted proposals before a leader refuses more. etcd sets no limit.
    max_uncommitted_size: int = NO_LIMIT
    # Appends and bytes in flight to one follower before the leader waits for answers (0: no limit of bytes).
    max_inflight_messages: int = 512
    max_inflight_bytes: int = 0
    # A leader that has not heard from a quorum for an election timeout steps down.
    check_quorum: bool = True
    pre_vote: bool = True
    read_only: int = SAFE
    # True: a read is confirmed by as few members as make a quorum (see `reads`). The caller then calls `ask_all_again`
    # if a read of the leader is late.
    reads_ask_few: bool = False
    disable_proposal_forwarding: bool = False
    # Accept conf changes into the log even if the present configuration seems to forbid them.
    disable_conf_change_validation: bool = False
    # A leader that is removed from the configuration becomes a follower at once.
    step_down_on_removal: bool = False

    def __post_init__(self) -> None:
        if self.id == NO_MEMBER or self.id in LOCAL_THREADS:
            raise ValueError(f"raft: {self.id} cannot be a member's id")
        if self.heartbeat_tick <= 0:
            raise ValueError(f"raft: heartbeat tick must be positive, not {self.heartbeat_tick}")
        if self.election_tick <= self.heartbeat_tick:
            raise ValueError(
                f"raft: election tick {self.election_tick} must be greater than heartbeat tick {self.heartbeat_tick}"
            )
        if self.max_inflight_messages <= 0:
            raise ValueError("raft: max inflight messages must be positive")
        if self.max_inflight_bytes and self.max_inflight_bytes < self.max_size_per_message:
            raise ValueError("raft: max inflight bytes must not be below max message size")
        if self.read_only == LEASE_BASED and not self.check_quorum:
            raise ValueError("raft: lease based reads need check quorum")

    @property
    def committed_size_max(self) -> int:
        """Maximum bytes of committed entries that wait to be applied."""
        if self.max_committed_size_per_ready is None:
            return self.max_size_per_message
        return self.max_committed_size_per_ready
