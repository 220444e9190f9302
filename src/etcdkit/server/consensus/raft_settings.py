"""Raft's settings for a member. Only this module creates its `RaftConfig`.

The server, the simulator and the unit tests all use it, so that tests run with the production settings. Other settings
have the default of raft.config, which is etcd's. The simulator changes only the limits: with small ones, rare states
happen often.

Upstream: raftConfig in server/etcdserver/bootstrap.go.
"""

from typing import Final

from etcdkit.base.rng import Random
from etcdkit.raft.config import SILENT, Logger, RaftConfig
from etcdkit.raft.storage import MemoryStorage

# A leader sends a heartbeat with every tick.
HEARTBEAT_TICKS: Final = 1
# etcd's default: an election timeout of 1000 ms, with ticks of 100 ms.
ELECTION_TICKS: Final = 10
# Entries on their way to one follower. Etcd allows 512 MiB, but a follower may decode all of them in one turn. Linux
# keeps no more than this of a TCP connection in flight anyway, by default.
INFLIGHT_BYTES_MAX: Final = 4 << 20


def make_raft_config(
    member_id: int,
    storage: MemoryStorage,
    rng: Random,
    *,
    applied: int,
    election_ticks: int = ELECTION_TICKS,
    pre_vote: bool = True,
    logger: Logger = SILENT,
) -> RaftConfig:
    """Return the raft settings of one member; `applied` is the last entry that its state machine contains."""
    return RaftConfig(
        id=member_id,
        election_tick=election_ticks,
        heartbeat_tick=HEARTBEAT_TICKS,
        storage=storage,
        rng=rng,
        logger=logger,
        applied=applied,
        # A new commit index alone causes neither a write nor a response: see the rules in server.consensus.raft_node.
        write_bare_commits=False,
        answer_bare_commits=False,
        max_inflight_bytes=INFLIGHT_BYTES_MAX,
        reads_ask_few=True,
        check_quorum=True,
        pre_vote=pre_vote,
    )
