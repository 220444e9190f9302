"""Linearizable reads without writing to the log: which index must be applied before a read is served (thesis 6.4).

    safe          record the commit index, then let a quorum confirm by heartbeat that this node still leads
    lease-based   trust that no other node can lead while our lease lasts; clock drift can make this wrong

Rules
  * No read is answered before an entry of the leader's own term is committed: only then is its commit index surely the
    newest. This also holds for a single voter: after a restart, entries that the last run had acknowledged may be
    committed only with the new term's first entry.
  * The leader's own reads are answered by a ReadState, those of other nodes by MsgReadIndexResp.

Why a quorum is enough: if a later leader has committed a write before the read began, a quorum had a later term by
then. So it is enough to know a quorum of witnesses: members whose term was at most ours after the read began. The
leader is one, and so is each member that answers a heartbeat which was sent after the request arrived.

With `reads_ask_few`, the member that asks is a witness, too. It sends its request to the leader of its own term, and
terms never fall, so a leader that gets the request has at least that term. The member also drops a response of a term
below its own, as Go's raft 3.5 to 3.7 does. In a cluster of three, the leader then answers at once. No clock is used.

    a learner              is in no quorum, so it counts for nothing
    joint configuration    the witnesses must be a majority of both halves
    a removed member       counts only while our configuration has it, as its answer to a heartbeat would
    leader transfer        the new leader needs the vote of a witness, and that raises the witness's term
    a restart              cannot lower a term that a vote has relied on: it was on disk first
    a forwarded request    goes on to the leader of the same or a later term, and keeps its first sender
    a delayed message      says no less: the request left after the read began, and the index is from later still

The member that asks is a witness only for its own read: its request may have left before another read began.

The leader's own read then goes only to the members that were the fastest the last time all were asked. All are asked
again after each tick, and by `ask_all_again` if one is late. This changes who confirms a read, not how many must.
A follower's read so takes one round trip instead of two. A stalled follower can delay the leader's reads until it asks
all. As this departs from upstream, the simulator has planted bugs for it.

Upstream: raft/read_only.go, stepLeader's MsgReadIndex. It always asks all members.
"""

from etcdkit.pb.raft_values import Message
from etcdkit.raft.config import LEASE_BASED
from etcdkit.raft.constants import LEADER, MSG_READ_INDEX_RESP, NO_MEMBER
from etcdkit.raft.heartbeats import bcast_heartbeat, send_heartbeat
from etcdkit.raft.raft import Raft
from etcdkit.raft.read_only import PendingRead, ReadState


def handle_read_index(raft: Raft, message: Message) -> None:
    """As leader: start to confirm a read."""
    if raft.has_committed_in_term():
        _confirm(raft, message)
    else:
        raft.pending_reads.append(message)


def release_pending_reads(raft: Raft) -> None:
    """As leader, after the commit index moved: start the reads that waited for our term's first entry."""
    if not raft.pending_reads or not raft.has_committed_in_term():
        return
    messages, raft.pending_reads = raft.pending_reads, []
    for message in messages:
        _confirm(raft, message)


def handle_read_ack(raft: Raft, member: int, context: bytes) -> None:
    """As leader: `member` answered the heartbeat that carried `context`."""
    if raft.config.read_only == LEASE_BASED:
        return
    queue = raft.read_only
    for read in queue.acknowledge(member, context):
        if raft.tracker.is_won_by(read.witnesses):
            queue.remove(read)
            if read.is_race:
                queue.fastest = read.witnesses
            _answer(raft, read.request, read.index)


def ask_all_again(raft: Raft) -> None:
    """As leader: a member is late to confirm the reads that wait, so ask all members."""
    if raft.role == LEADER and not raft.read_only.is_empty:
        bcast_heartbeat(raft)


def handle_read_index_resp(raft: Raft, message: Message) -> None:
    """As follower: the leader confirmed a read that we had forwarded."""
    if len(message.entries) != 1:
        raft.logger.error(
            f"{raft.id:x} invalid format of MsgReadIndexResp from {message.from_:x}, "
            f"entries count: {len(message.entries)}"
        )
        return
    raft.read_states.append(ReadState(message.index, message.entries[0].data))


def _confirm(raft: Raft, message: Message) -> None:
    committed = raft.log.committed
    is_own = message.from_ in (NO_MEMBER, raft.id)
    asks_few = raft.config.reads_ask_few
    witnesses = {raft.id, message.from_} if asks_few and not is_own else {raft.id}
    if raft.config.read_only == LEASE_BASED or raft.tracker.is_won_by(witnesses):
        _answer(raft, message, committed)
        return
    queue = raft.read_only
    # A request may come twice. Under its own context, a late answer to the first heartbeat would count for newer reads.
    context = queue.new_context() if asks_few else message.entries[0].data
    knows_fastest = is_own and bool(queue.fastest) and raft.tracker.is_won_by(queue.fastest)
    queue.add(PendingRead(message, context, committed, witnesses, asks_few and is_own and not knows_fastest))
    for member in raft.tracker.member_ids:
        if member != raft.id and (not knows_fastest or member in queue.fastest):
            send_heartbeat(raft, member, context)


def _answer(raft: Raft, request: Message, index: int) -> None:
    if request.from_ in (NO_MEMBER, raft.id):
        raft.read_states.append(ReadState(index, request.entries[0].data))
    else:
        raft.send(Message(MSG_READ_INDEX_RESP, to=request.from_, index=index, entries=request.entries))
