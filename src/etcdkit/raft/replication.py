"""Replicates the leader's log to the other members.

    append_entries > send_append ... handle_append_resp > commit > send_append ...
                     send_snapshot when the entries are compacted

Rules
  * An append names the entry before it; the follower accepts it only if its log holds that entry.
  * Only entries of the leader's own term are committed by counting copies (RaftLog.maybe_commit).
  * The leader counts its own copy only after its disk has acknowledged it.
  * A paused member is sent nothing. Each answer to a heartbeat ends one pause, so lost messages never stop progress.

Upstream: raft.maybeSendAppend, stepLeader.
"""

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.constants import MSG_APP, MSG_APP_RESP, MSG_SNAP, MSG_TIMEOUT_NOW
from etcdkit.raft.errors import LogError, SnapshotTemporarilyUnavailable
from etcdkit.raft.progress import PROBE, REPLICATE, SNAPSHOT, Progress
from etcdkit.raft.raft import Raft
from etcdkit.raft.reads import handle_read_ack, release_pending_reads
from etcdkit.raft.sizes import NO_LIMIT, payload_size


def append_entries(raft: Raft, entries: list[Entry]) -> bool:
    """As leader: append `entries` (not empty) to the log. Return False if too much is uncommitted."""
    if raft.config.max_uncommitted_size < NO_LIMIT and not raft.maybe_add_uncommitted(payload_size(entries)):
        raft.logger.warning(
            f"{raft.id:x} appending new entries to log would exceed uncommitted entry size limit; dropping proposal"
        )
        return False
    term = raft.term
    index = raft.log.last_index
    for entry in entries:
        index += 1
        entry.term = term
        entry.index = index
    raft.log.append(entries)
    # Our own acknowledgement, delivered after the entries are on disk.
    raft.messages_after_append.append(Message(MSG_APP_RESP, to=raft.id, from_=raft.id, term=term, index=index))
    return True


def bcast_append(raft: Raft) -> None:
    """Send each member the entries that it lacks, or at least the commit index."""
    for member in raft.tracker.member_ids:
        if member != raft.id:
            send_append(raft, member)


def send_append(raft: Raft, to: int) -> None:
    maybe_send_append(raft, to, send_if_empty=True)


def maybe_send_append(raft: Raft, to: int, *, send_if_empty: bool) -> bool:
    """Send one append, or a snapshot if the entries are compacted; return whether anything was sent."""
    progress = raft.tracker.progress[to]
    if progress.is_paused():
        return False
    log = raft.log
    previous = progress.next - 1
    try:
        previous_term = log.term(previous)
        entries: list[Entry] = []
        # If the window is full, send an empty append: its answer shows which earlier ones have arrived.
        if previous < log.last_index and (progress.state != REPLICATE or not progress.inflights.is_full()):
            entries = log.entries_from(progress.next, raft.config.max_size_per_message)
    except LogError:
        return _maybe_send_snapshot(raft, to, progress)
    if not entries and not send_if_empty:
        return False
    raft.send(Message(MSG_APP, to=to, index=previous, log_term=previous_term, entries=entries, commit=log.committed))
    progress.note_sent(count=len(entries), size=payload_size(entries), committed=log.committed)
    return True


def _maybe_send_snapshot(raft: Raft, to: int, progress: Progress) -> bool:
    if not progress.is_recently_active:
        raft.logger.debug(f"ignore sending snapshot to {to:x} since it is not recently active")
        return False
    try:
        snapshot = raft.log.unstable.snapshot or (raft.config.get_snapshot or raft.log.storage.snapshot)()
    except SnapshotTemporarilyUnavailable:
        raft.logger.debug(f"{raft.id:x} failed to send snapshot to {to:x} because snapshot is temporarily unavailable")
        return False
    if snapshot.is_empty():
        raise InvariantError(f"{to:x} needs a snapshot and the storage has none")
    raft.logger.debug(
        f"{raft.id:x} [firstindex: {raft.log.first_index()}, commit: {raft.log.committed}] sent "
        f"snapshot[index: {snapshot.index}, term: {snapshot.term}] to {to:x} [{progress}]"
    )
    progress.become_snapshot(snapshot.index)
    raft.logger.debug(f"{raft.id:x} paused sending replication messages to {to:x} [{progress}]")
    raft.send(Message(MSG_SNAP, to=to, snapshot=snapshot))
    return True


def maybe_commit(raft: Raft) -> bool:
    """As leader: commit what a quorum holds; return whether the commit index moved."""
    return raft.log.maybe_commit(index=raft.tracker.committed(), term=raft.term)


def handle_append_resp(raft: Raft, message: Message, progress: Progress) -> None:
    progress.is_recently_active = True
    if message.reject:
        _handle_append_rejected(raft, message, progress)
    else:
        _handle_append_accepted(raft, message, progress)


def _handle_append_rejected(raft: Raft, message: Message, progress: Progress) -> None:
    """Go back to the last index where the logs may agree, by the follower's hint and the terms of our log."""
    member = message.from_
    raft.logger.debug(
        f"{raft.id:x} received MsgAppResp(rejected, hint: (index {message.reject_hint}, term {message.log_term})) "
        f"from {member:x} for index {message.index}"
    )
    hint = message.reject_hint
    if message.log_term:
        hint, _ = raft.log.find_conflict_by_term(hint, message.log_term)
    if not progress.maybe_decrease(rejected=message.index, hint=hint):
        return
    raft.logger.debug(f"{raft.id:x} decreased progress of {member:x} to [{progress}]")
    if progress.state == REPLICATE:
        progress.become_probe()
    send_append(raft, member)


def _handle_append_accepted(raft: Raft, message: Message, progress: Progress) -> None:
    member = message.from_
    is_news = progress.maybe_update(message.index)
    # An answer without a new index still ends probing, if it confirms `match`.
    if not is_news and not (progress.match == message.index and progress.state == PROBE):
        return
    _advance_state(raft, member, progress, message.index)
    if maybe_commit(raft):
        release_pending_reads(raft)
        bcast_append(raft)
    elif member != raft.id and progress.can_bump_commit(raft.log.committed):
        send_append(raft, member)
    if member == raft.id:
        return
    # The window may have room for more than one append now.
    while maybe_send_append(raft, member, send_if_empty=False):
        pass
    if member == raft.transferee and progress.match == raft.log.last_index:
        raft.logger.info(f"{raft.id:x} sent MsgTimeoutNow to {member:x} after received MsgAppResp")
        send_timeout_now(raft, member)


def _advance_state(raft: Raft, member: int, progress: Progress, index: int) -> None:
    if progress.state == REPLICATE:
        progress.inflights.free_to(index)
    elif progress.state == PROBE:
        progress.become_replicate()
    elif progress.match + 1 >= raft.log.first_index():
        # The member has caught up, by our snapshot or in another way: the remaining entries can be appended.
        raft.logger.debug(
            f"{raft.id:x} recovered from needing snapshot, "
            f"resumed sending replication messages to {member:x} [{progress}]"
        )
        progress.become_probe()
        progress.become_replicate()


def handle_heartbeat_resp(raft: Raft, message: Message, progress: Progress) -> None:
    member = message.from_
    progress.is_recently_active = True
    progress.is_flow_paused = False
    # Send again if the member lacks entries or is probed: earlier appends may be lost.
    if progress.match < raft.log.last_index or progress.state == PROBE:
        send_append(raft, member)
    if message.context:
        handle_read_ack(raft, member, message.context)


def handle_snapshot_status(raft: Raft, message: Message, progress: Progress) -> None:
    """Handle the transport's report whether the snapshot was sent."""
    if progress.state != SNAPSHOT:
        return
    member = message.from_
    if message.reject:
        progress.pending_snapshot = 0
    progress.become_probe()
    outcome = "failed" if message.reject else "succeeded"
    raft.logger.debug(
        f"{raft.id:x} snapshot {outcome}, resumed sending replication messages to {member:x} [{progress}]"
    )
    # Sent: wait until the member answers that it has applied it. Failed: wait for a heartbeat before the next attempt.
    progress.is_flow_paused = True


def handle_unreachable(raft: Raft, message: Message, progress: Progress) -> None:
    """Handle the transport's report of a lost message: probe again, because later appends may be lost too."""
    if progress.state == REPLICATE:
        progress.become_probe()
    raft.logger.debug(f"{raft.id:x} failed to send message to {message.from_:x} because it is unreachable [{progress}]")


def send_timeout_now(raft: Raft, to: int) -> None:
    """Tell `to` to campaign at once."""
    raft.send(Message(MSG_TIMEOUT_NOW, to=to))
