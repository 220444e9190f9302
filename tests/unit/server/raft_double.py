"""A stand-in for the raft node: tests set what its status is."""

from dataclasses import dataclass


@dataclass(slots=True, kw_only=True)
class RaftDouble:
    """Implements `consensus.raft_status.RaftStatus`."""

    is_leader: bool = False
    leader_id: int = 0
    term: int = 1
    committed_index: int = 0
    applied_index: int = 0
