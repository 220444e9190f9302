"""Handles proposals on the leader: decides what is appended to the log.

Rules
  * A conf change is appended only if the one before it is applied and it fits the present configuration. Otherwise an
    empty entry replaces it, which tells the proposer that it was refused.
  * During a leader transfer all proposals are dropped, so that the new leader can catch up.
  * A leader that is not in the configuration any more drops all proposals.

Upstream: stepLeader's MsgProp.
"""

from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry
from etcdkit.raft.change_codec import LeaveOrChanges, decode_entry, describe_entry_change
from etcdkit.raft.constants import NO_MEMBER
from etcdkit.raft.errors import ProposalDropped
from etcdkit.raft.raft import Raft
from etcdkit.raft.replication import append_entries, bcast_append


def propose_as_leader(raft: Raft, entries: list[Entry]) -> None:
    """Append `entries` and start to replicate them. Raise ProposalDropped if that is not possible."""
    if raft.id not in raft.tracker.progress:
        raise ProposalDropped
    if raft.transferee != NO_MEMBER:
        raft.logger.debug(
            f"{raft.id:x} [term {raft.term}] transfer leadership to {raft.transferee:x} is in progress; "
            "dropping proposal"
        )
        raise ProposalDropped
    for position, entry in enumerate(entries):
        if entry.type != ENTRY_NORMAL:
            entries[position] = _admit_conf_change(raft, entry, raft.log.last_index + 1 + position)
    if not append_entries(raft, entries):
        raise ProposalDropped
    bcast_append(raft)


def _admit_conf_change(raft: Raft, entry: Entry, index: int) -> Entry:
    """Return `entry`, or an empty entry if the change is refused."""
    change = decode_entry(entry)
    refusal = _find_refusal(raft, change)
    if refusal and not raft.config.disable_conf_change_validation:
        raft.logger.info(
            f"{raft.id:x} ignoring conf change {describe_entry_change(entry)} "
            f"at config {raft.tracker.membership}: {refusal}"
        )
        return Entry()
    raft.pending_conf_index = index
    return entry


def _find_refusal(raft: Raft, change: LeaveOrChanges) -> str:
    """Return why `change` may not enter the log now, or ''."""
    applied = raft.log.applied
    is_joint = raft.tracker.membership.is_joint()
    # An empty change leaves a joint configuration, whatever its transition says.
    wants_leave = not change.changes
    if raft.pending_conf_index > applied:
        return f"possible unapplied conf change at index {raft.pending_conf_index} (applied to {applied})"
    if is_joint and not wants_leave:
        return "must transition out of joint config first"
    if not is_joint and wants_leave:
        return "not in joint state; refusing empty conf change"
    return ""
