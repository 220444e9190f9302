"""How restored members agree on a revision and a new cluster ID, before Raft runs. The rules are pure.

Two restores of one backup write the same files. The outcome tells them apart: its revision follows the latest clock,
and its cluster ID the members' random tickets. A member takes the first of these that there is:

    a peer has an outcome, and its cluster lists this member as never started
        ... and has a quorum, as a linearizable read shows                 that outcome
        ... and this member was restored before it, so it is only late     that outcome
    a peer starts with the restore's own values, as etcd and 2.0 do        those, unless a member has accepted others
    a quorum has accepted one ballot                                       its outcome

The ballots are those of single-decree Paxos, without messages: each member shows its vote, and reads the others'. The
member with the lowest ID leads. So a crash at any step leaves no member with an outcome of its own.

A restore erases a vote, and a member that missed the restore may still show one from before. Its outcome may have
served since. So an outcome is proposed and accepted only while a quorum is known never to have served under it.

Histories never mix even if these rules fail: a member has one outcome, and Raft rejects a peer with another cluster ID.
"""

import hashlib
import json
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from typing import Final

from etcdkit.embed.start.peers import PARSE_ERRORS
from etcdkit.embed.start.restore_notice import OUTCOME
from etcdkit.embed.start.states import PeerAnswer, PeerState
from etcdkit.server.bootstrap.restore_record import Ballot, Participant, RestoreOutcome, Vote

# A field of a notice. An empty one means that the member will vote later.
STAND: Final = "stand"

type Stands = Mapping[int, Stand]  # by member ID, with this member's own


@dataclass(frozen=True, slots=True, kw_only=True)
class Stand:
    """What a member shows until it has an outcome."""

    vote: Vote
    restored_at: int
    time: int  # its clock now
    revision: int  # that it needs now


def show_stand(stand: Stand | None) -> dict[str, str]:
    return {STAND: json.dumps(asdict(stand)) if stand else ""}


def read_stand(peer: PeerAnswer, base_id: int) -> Stand | None:
    """Return the peer's stand, if it has restored the same."""
    with suppress(*PARSE_ERRORS):
        fields = json.loads((peer.fields or {})[STAND])
        numbers = {name: int(fields[name]) for name in ("restored_at", "time", "revision")}
        stand = Stand(vote=Vote.decode(fields["vote"]), **numbers)
        if stand.vote.base_id == base_id:
            return stand
    return None


def read_outcome(peer: PeerAnswer, unchanged: RestoreOutcome) -> RestoreOutcome | None:
    """Return the peer's outcome, if it has restored the same. `unchanged` has the restore's own values."""
    fields = peer.fields or {}
    if peer.cluster_id == unchanged.base_id and STAND not in fields:
        return unchanged
    with suppress(*PARSE_ERRORS):
        outcome = RestoreOutcome.decode(json.loads(fields[OUTCOME]))
        if (outcome.base_id, outcome.cluster_id) == (unchanged.base_id, peer.cluster_id):
            return outcome
    return None


def has_served(member_id: int, cluster_id: int, peers: Iterable[PeerAnswer]) -> bool:
    """Return whether a peer in that cluster knows that this member has served in it."""
    listed = (peer.find_member(member_id) for peer in peers if peer.cluster_id == cluster_id)
    return any(member and member.client_urls for member in listed)


def list_offers(
    member_id: int, unchanged: RestoreOutcome, peers: Collection[PeerAnswer]
) -> list[tuple[PeerAnswer, RestoreOutcome]]:
    """Return the peers whose outcome this member could take, with that outcome."""
    return [
        (peer, outcome)
        for peer in peers
        if (outcome := read_outcome(peer, unchanged)) and not has_served(member_id, outcome.cluster_id, peers)
        if peer.state == PeerState.RESTORED or peer.find_member(member_id)
    ]


def may_take_at_once(outcome: RestoreOutcome, member_id: int, stands: Stands) -> bool:
    """Return whether an offer needs no read. Without one, its peer may have missed that this member has served."""
    if outcome.cluster_id == outcome.base_id:
        return not any(stand.vote.accepted for stand in stands.values())
    return is_new_to(outcome, member_id, stands)


def is_new_to(outcome: RestoreOutcome, member_id: int, stands: Stands) -> bool:
    """Return whether a waiting member's files are older than the outcome, so that it has never served under it."""
    stand = stands[member_id]
    if stand.vote.accepted == outcome:
        return True
    ages = []  # of the outcome. Unlike its time, they do not depend on how the members' clocks differ
    for participant in outcome.participants:
        if participant.member_id == member_id:
            return participant.ticket == stand.vote.ticket
        if (other := stands.get(participant.member_id)) and other.vote.ticket == participant.ticket:
            ages.append(other.time - participant.time)
    return stand.time - stand.restored_at > max(ages, default=stand.time - outcome.time)


def find_chosen(stands: Stands, quorum: int) -> RestoreOutcome | None:
    counts = Counter((stand.vote.accepted_in, stand.vote.accepted) for stand in stands.values())
    return next((outcome for (_, outcome), count in counts.items() if outcome and count >= quorum), None)


def take_step(member_id: int, stands: Stands, quorum: int, *, may_lead: bool) -> Vote:
    """Return this member's next vote, which may be the same."""
    own, votes = stands[member_id].vote, [stand.vote for stand in stands.values()]
    highest = max(vote.promised for vote in votes)

    def is_unused(outcome: RestoreOutcome | None) -> bool:
        return outcome is not None and sum(is_new_to(outcome, each, stands) for each in stands) >= quorum

    if not (may_lead and member_id == min(stands) and len(stands) >= quorum):
        offered = next((vote.accepted for vote in votes if vote.accepted_in == highest), None)
        promised = replace(own, promised=highest)
        return replace(promised, accepted_in=highest, accepted=offered) if is_unused(offered) else promised
    has_proposed = own.accepted_in == highest
    if highest.ticket != own.ticket or (has_proposed and not is_unused(own.accepted)):
        return replace(own, promised=Ballot(highest.number + 1, own.ticket))
    promises = [vote for vote in votes if vote.promised == highest]
    if has_proposed or len(promises) < quorum:
        return own
    earlier = max(promises, key=lambda vote: vote.accepted_in).accepted
    return replace(own, accepted_in=highest, accepted=earlier if is_unused(earlier) else make_outcome(stands))


def make_outcome(stands: Stands) -> RestoreOutcome:
    [base_id] = {stand.vote.base_id for stand in stands.values()}
    participants = tuple(sorted(Participant(each, stand.vote.ticket, stand.time) for each, stand in stands.items()))
    revision = max(stand.revision for stand in stands.values())
    cluster_id = int.from_bytes(hashlib.sha256(json.dumps([base_id, revision, participants]).encode()).digest()[:8])
    return RestoreOutcome(base_id=base_id, cluster_id=cluster_id, revision=revision, participants=participants)
