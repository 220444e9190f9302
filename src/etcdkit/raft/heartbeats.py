"""Heartbeats of the leader: they prevent elections, send the commit index, and confirm reads.

Upstream: raft.sendHeartbeat, raft.bcastHeartbeat.
"""

from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import MSG_HEARTBEAT
from etcdkit.raft.raft import Raft


def bcast_heartbeat(raft: Raft) -> None:
    """Send a heartbeat to all members, with the context of the newest waiting read."""
    context = raft.read_only.newest_context()
    raft.read_only.fastest = set()  # the next read finds them anew
    for member in raft.tracker.member_ids:
        if member != raft.id:
            send_heartbeat(raft, member, context)


def send_heartbeat(raft: Raft, to: int, context: bytes) -> None:
    progress = raft.tracker.progress[to]
    # Not beyond `match`: the member's entries after it may differ from ours.
    commit = min(progress.match, raft.log.committed)
    raft.send(Message(MSG_HEARTBEAT, to=to, commit=commit, context=context))
    # This may decrease: if the earlier commit index was lost, the next answer makes us send it again.
    progress.sent_commit = commit
