"""What snapshots and the compaction of the log must achieve in a calm cluster.

Rules
  * A restart would replay at most `--snapshot-count` applied entries.
  * A member that no other one has needed keeps only the catch-up entries in memory, and those since its last step.
"""

from typing import Final

from sim.world.cluster import SimulatedCluster

# Twice the step of the compaction.
EXTRA_ENTRIES_MAX: Final = 200


def has_recent_snapshot(cluster: SimulatedCluster, member: int) -> bool:
    if (process := cluster.find(member)) is None:
        return True
    server = process.server
    return server.raft.applied_index - process.wal.durable.snapshot_index <= server.settings.entries_per_snapshot


def has_short_log(cluster: SimulatedCluster, member: int) -> bool:
    history = cluster.history
    has_led = any(history.find_leader(term) == member for term in range(history.newest_leader_term + 1))
    if (process := cluster.find(member)) is None or has_led or cluster.settings.has_corrupt_stores:  # any may donate
        return True
    server = process.server
    kept = server.raft.applied_index - server.raft_core.log.first_index()
    return kept <= server.settings.entries_kept + EXTRA_ENTRIES_MAX
