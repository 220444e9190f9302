"""Leader transfer, and forgetting a leader that is known to be gone (thesis 3.10).

    leader: bring the transferee's log up to date > MsgTimeoutNow > it campaigns at once, and voters ignore the lease

Rules
  * One transfer at a time. It is aborted after an election timeout, and proposals are dropped meanwhile.
  * The transferee is the sender of MsgTransferLeader, also if another node forwards the message.

Upstream: stepLeader's MsgTransferLeader, stepFollower's MsgForgetLeader.
"""

from etcdkit.pb.raft_values import Message
from etcdkit.raft.config import LEASE_BASED
from etcdkit.raft.constants import NO_MEMBER
from etcdkit.raft.progress import Progress
from etcdkit.raft.raft import Raft
from etcdkit.raft.replication import send_append, send_timeout_now


def handle_transfer_leader(raft: Raft, message: Message, progress: Progress) -> None:
    """As leader: start a transfer to the sender."""
    transferee = message.from_
    if progress.is_learner:
        raft.logger.debug(f"{raft.id:x} is learner. Ignored transferring leadership")
        return
    if raft.transferee != NO_MEMBER:
        if raft.transferee == transferee:
            raft.logger.info(
                f"{raft.id:x} [term {raft.term}] transfer leadership to {transferee:x} is in progress, "
                f"ignores request to same node {transferee:x}"
            )
            return
        previous = raft.transferee
        raft.abort_transfer()
        raft.logger.info(f"{raft.id:x} [term {raft.term}] abort previous transferring leadership to {previous:x}")
    if transferee == raft.id:
        raft.logger.debug(f"{raft.id:x} is already leader. Ignored transferring leadership to self")
        return
    raft.logger.info(f"{raft.id:x} [term {raft.term}] starts to transfer leadership to {transferee:x}")
    # The transfer should end within an election timeout, counted from now.
    raft.election_elapsed = 0
    raft.transferee = transferee
    if progress.match == raft.log.last_index:
        send_timeout_now(raft, transferee)
        raft.logger.info(
            f"{raft.id:x} sends MsgTimeoutNow to {transferee:x} immediately "
            f"as {transferee:x} already has up-to-date log"
        )
    else:
        send_append(raft, transferee)


def handle_forget_leader(raft: Raft) -> None:
    """As follower: forget the leader and keep the term, so that this node can grant votes at once."""
    if raft.config.read_only == LEASE_BASED:
        # The leader serves reads by its lease: no other leader may be elected while it lasts.
        raft.logger.error("ignoring MsgForgetLeader due to ReadOnlyLeaseBased")
        return
    if raft.leader_id != NO_MEMBER:
        raft.logger.info(f"{raft.id:x} forgetting leader {raft.leader_id:x} at term {raft.term}")
        raft.leader_id = NO_MEMBER
