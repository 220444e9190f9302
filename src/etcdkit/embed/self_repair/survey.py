"""Asks the peers for the facts of `server.datadir.peers`. It decides nothing, and raises no alarm.

GET /self-repair    a Status as JSON; 404 from upstream, and with the feature gate off
"""

import asyncio
import json
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, fields
from typing import TYPE_CHECKING, Final

from etcdkit.base.errors import EtcdError
from etcdkit.embed.start.peers import ASK_SECONDS_MAX, ask_peer, read_through
from etcdkit.embed.start.states import PeerAnswer, PeerState, QuorumRead
from etcdkit.server.datadir.peers import STATUS_VERSION, HistoryHash, LocalMember, PeerFacts, Status, are_quorum
from etcdkit.server.membership.peer_requests import HashAnswer, PeerHashes
from etcdkit.state.members import Member
from etcdkit.state.mvcc.hash_kv import KvHash

if TYPE_CHECKING:
    from etcdkit.embed.self_repair.context import RepairContext

STATUS_PATH: Final = "/self-repair"
# For a hash without a sign of progress. Upstream gives none, and hashes 8 GB in this time on a busy member.
HASH_PATIENCE_SECONDS: Final = 120.0
# For a peer to reach the revision, or to apply a compaction.
RETRY_SECONDS: Final = 0.5


@dataclass(frozen=True, slots=True)
class _Listed:
    members: Sequence[Member]

    def get_members(self) -> list[Member]:
        return list(self.members)


class RepairSurvey:
    def __init__(self, context: RepairContext, local: LocalMember) -> None:
        self.local = local
        self._listed_urls = context.listed_urls
        self._fetch = context.tls.fetch
        self._log = context.log

    async def find_others(self) -> list[Member]:
        """Return each other member that a peer lists: our own list may be old. If no peer answers, it must do."""
        local = self.local
        if local.is_alone:
            return []
        urls = sorted({*self._listed_urls, *(url for member in local.others for url in member.peer_urls)})
        views = await asyncio.gather(*map(self._ask_members, urls))
        found: dict[int, Member] = {}
        for member in [member for view in views if view for member in view.members] or local.members:
            if member.id not in found or found[member.id].is_learner:  # a peer may not know of a promotion yet
                found[member.id] = member
        return [found[member_id] for member_id in sorted(found) if member_id != local.member_id]

    async def _ask_members(self, url: str) -> PeerAnswer | None:
        peer = await ask_peer(url, self._fetch)
        return peer if peer.state == PeerState.HAS_DATA and peer.cluster_id == self.local.cluster_id else None

    async def ask_all(self, members: Sequence[Member]) -> list[PeerFacts]:
        return await asyncio.gather(*map(self.ask_status, members))

    async def ask_status(self, member: Member) -> PeerFacts:
        why = "it has no peer URL"
        for url in member.peer_urls:
            try:
                return await self._ask_url(member, url)
            except (OSError, ValueError) as error:
                why = str(error) or "no answer in time"
        return PeerFacts(member=member, error=why)

    async def _ask_url(self, member: Member, url: str) -> PeerFacts:
        answer = await self._fetch(url + STATUS_PATH, timeout_seconds=ASK_SECONDS_MAX)
        if answer.status == 404:
            if not await self._ask_members(url):
                raise ValueError("its URL does not lead to this cluster")
            return PeerFacts(member=member, url=url, lacks_self_repair=True)
        if answer.status != 200:
            raise ValueError(f"it does not serve (HTTP status {answer.status})")
        status = parse_status(answer.body)
        if (status.cluster_id, status.member_id) != (self.local.cluster_id, member.id):
            raise ValueError(f"another member answers at {url}")
        return PeerFacts(member=member, url=url, status=status)

    async def ask_voters(self) -> list[PeerFacts]:
        voters = await self.ask_all([member for member in await self.find_others() if not member.is_learner])
        if are_quorum(voters):
            await asyncio.gather(*(self._ask_read(peer) for peer in voters if peer.is_running))
        return voters

    async def _ask_read(self, peer: PeerFacts) -> None:
        """Of etcd 3.4, we can know only that it answers."""
        peer.can_read = await read_through(peer.url, self._fetch) != QuorumRead.FAILED

    async def ask_hashes(
        self, members: Sequence[Member], revision: int, hash_own: Callable[[int], Awaitable[KvHash]] | None = None
    ) -> dict[int, HistoryHash]:
        """Return the hashes by member ID, from the attempt in which most of them can be compared."""
        peers = PeerHashes(
            _Listed(members),
            self._fetch,
            own_id=0,
            cluster_id=self.local.cluster_id,
            timeout_seconds=HASH_PATIENCE_SECONDS,
            log=self._log,
        )

        async def ask_own(asked: int) -> KvHash | None:
            with suppress(EtcdError):  # the revision was compacted meanwhile
                return await hash_own(asked) if hash_own else None
            return None

        best: dict[int, HistoryHash] = {}
        # 0 is each member's own revision. It helps an idle cluster whose newest revision is compacted.
        for asked in (revision, revision, 0):
            # Together: the hash of a large store can outlast the time between two compactions.
            answers, own = await asyncio.gather(peers.ask(asked), ask_own(asked))
            found = {each.member_id: _history_of(each.answer, asked) for each in answers if each.answer}
            if own:
                found[self.local.member_id] = _history_of(own, asked)
            best = max(found, best, key=_count_comparable)
            if len(best) == len(members) + bool(hash_own) and len(set(best.values())) == 1:
                break
            await asyncio.sleep(RETRY_SECONDS)
        return best


def _history_of(answer: HashAnswer | KvHash, asked: int) -> HistoryHash:
    return HistoryHash((answer.compact_revision, asked or answer.revision), answer.hash)


def _count_comparable(hashes: dict[int, HistoryHash]) -> int:
    return max(Counter(each.revisions for each in hashes.values()).values(), default=0)


def parse_status(body: bytes) -> Status:
    """Ignore the fields of later releases. Raise ValueError."""
    try:
        record = json.loads(body)
        status = Status(**{field.name: record[field.name] for field in fields(Status) if field.name in record})
    except ValueError, TypeError, RecursionError:
        status = None
    if status is None or not all(isinstance(value, int) for value in asdict(status).values()):
        raise ValueError("its answer is not that of a member")
    if status.version > STATUS_VERSION:
        raise ValueError(f"its answer has version {status.version}; upgrade this member")
    return status
