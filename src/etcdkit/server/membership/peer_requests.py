"""HTTP requests to other members, over the peer port: versions, hashes, and the promotion of a learner.

    PeerVersions(members)        {member id: version or None}       GET /version of all members, concurrently
    PeerHashes.ask(revision)     [PeerHash, ...]                    GET /members/hashkv of all others, concurrently
    PromotionForwarding(id)      the members afterwards             POST /members/promote/<id> at the leader

If a member has several URLs, they race for its version. A hash is costly, and a promotion is not idempotent, so for
these the URLs are tried in order until one answers.

A hash reads the whole store, so its timeout begins again whenever GET /members/hash-steps has a new number. Upstream
lacks that path, and must answer within the timeout.

Upstream: etcdserver/cluster_util.go, etcdserver/corrupt.go.
"""

import asyncio
import json
import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, Protocol

from etcdkit.base.errors import (
    ClusterIDMismatch,
    Compacted,
    EtcdError,
    FutureRev,
    LearnerNotReady,
    MemberNotFound,
    MemberNotLearner,
    NoLeader,
    PermissionDenied,
    Timeout,
)
from etcdkit.base.host.timeouts import WAIT_SECONDS_MAX
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_warn
from etcdkit.base.loop.patience import wait_patiently
from etcdkit.server.membership.leader_view import LeaderView, PeerFetch
from etcdkit.server.membership.url_race import UrlRace
from etcdkit.state.members import Member

HASH_STEPS_PATH: Final = "/members/hash-steps"
# Marks the hash request of the default comparison: see `Upkeep.hash_for_comparison`. Other programs ignore it.
COMPARISON_HEADER: Final = "X-Etcdkit-Comparison"
# Versions and hashes have some hundred bytes, a list of a thousand members a few hundred kilobytes.
ANSWER_BYTES_MAX: Final = 1024 * 1024
# Upstream's pause between attempts.
RETRY_SECONDS: Final = 0.1
# The share of a request's timeout in which one of several URLs must connect. By default that is about upstream's 2 s.
DIAL_SHARE: Final = 0.3


class MemberLookup(Protocol):
    """The cluster membership."""

    def get_members(self) -> list[Member]: ...


class PeerFailed(Exception):
    """A member sent an unexpected response."""


class PromoterUnknown(EtcdError):
    """The leader would promote the learner, but has no token that it knows."""

    text = "etcdserver: the learner is ready, but its promotion needs a valid token"


@dataclass(frozen=True, slots=True, kw_only=True)
class HashAnswer:
    """A member's response to a hash request."""

    hash: int
    compact_revision: int
    revision: int  # its current one


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerHash:
    """One member's answer, or the error: Compacted, FutureRev, ClusterIDMismatch or any other."""

    member_id: int
    endpoints: tuple[str, ...]
    answer: HashAnswer | None = None
    error: Exception | None = None


class PeerVersions:
    """Asks members for their versions. Implements `server.membership.cluster_version.AskVersions`."""

    def __init__(self, fetch: PeerFetch, *, timeout_seconds: float, name: str = "etcdserver") -> None:
        """`name` is the JSON field: etcdserver for the member's own version, etcdcluster for the cluster version."""
        self._name = name
        self._fetch = fetch
        self._timeout_seconds = timeout_seconds

    async def __call__(self, members: Sequence[Member]) -> dict[int, str | None]:
        """Return the version of each member; None if it did not answer."""
        versions = await asyncio.gather(*(self._find_version(member) for member in members))
        return {member.id: version for member, version in zip(members, versions, strict=True)}

    async def _find_version(self, member: Member) -> str | None:
        return await UrlRace().ask(member.peer_urls, self._ask_url)

    async def _ask_url(self, url: str) -> str | None:
        try:
            answer = await self._fetch(
                f"{url}/version", timeout_seconds=self._timeout_seconds, body_bytes_max=ANSWER_BYTES_MAX
            )
            version = _object_of(answer.body).get(self._name) if answer.status == 200 else None
        except OSError, PeerFailed:
            return None
        return version if isinstance(version, str) else None


class PeerHashes:
    """Asks the other members for the hash of their key history."""

    def __init__(
        self,
        members: MemberLookup,
        fetch: PeerFetch,
        *,
        own_id: int,
        cluster_id: int,
        timeout_seconds: float,
        log: logging.Logger,
        is_comparison: bool = False,
    ) -> None:
        self._members = members
        self._fetch = fetch
        self._own_id = own_id
        self._headers = {"Content-Type": "application/json", "X-Etcd-Cluster-ID": format_id(cluster_id)}
        if is_comparison:
            self._headers[COMPARISON_HEADER] = "true"
        self._timeout_seconds = timeout_seconds
        self._log = log

    async def ask(self, revision: int) -> list[PeerHash]:
        """Return the hash of every other member's key history up to `revision`."""
        others = [member for member in self._members.get_members() if member.id != self._own_id and member.peer_urls]
        return list(await asyncio.gather(*(self._ask_member(member, revision) for member in others)))

    async def _ask_member(self, member: Member, revision: int) -> PeerHash:
        failure: Exception | None = None
        for url in member.peer_urls:
            try:
                answer = await self._ask_url(url, revision)
            except (OSError, PeerFailed, EtcdError) as error:
                failure = error
                log_warn(
                    self._log,
                    "failed hash kv request",
                    local_member_id=format_id(self._own_id),
                    requested_revision=revision,
                    remote_peer_endpoint=url,
                    error=str(error) or type(error).__name__,
                )
            else:
                return PeerHash(member_id=member.id, endpoints=member.peer_urls, answer=answer)
        return PeerHash(member_id=member.id, endpoints=member.peer_urls, error=failure)

    async def _ask_steps(self, url: str) -> bytes | None:
        try:
            answer = await self._fetch(
                url + HASH_STEPS_PATH, timeout_seconds=self._timeout_seconds, body_bytes_max=ANSWER_BYTES_MAX
            )
        except OSError:
            return None
        return answer.body if answer.status == 200 else None

    async def _ask_url(self, url: str, revision: int) -> HashAnswer:
        request = self._fetch(
            f"{url}/members/hashkv",
            body=json.dumps({"revision": revision}, separators=(",", ":")).encode(),
            headers=self._headers,
            timeout_seconds=WAIT_SECONDS_MAX,
            body_bytes_max=ANSWER_BYTES_MAX,
        )
        answer = await wait_patiently(request, partial(self._ask_steps, url), self._timeout_seconds)
        if answer.status == 400 and b"mvcc: required revision has been compacted" in answer.body:
            raise Compacted
        if answer.status == 400 and b"mvcc: required revision is a future revision" in answer.body:
            raise FutureRev
        if answer.status == 412 and b"cluster ID mismatch" in answer.body:
            raise ClusterIDMismatch
        if answer.status != 200:
            raise PeerFailed(f"unknown error: {answer.body[:200].decode(errors='replace')}")
        record = _object_of(answer.body)
        header = record.get("header")
        return HashAnswer(
            hash=_integer(record, "hash"),
            compact_revision=_integer(record, "compact_revision"),
            revision=_integer(header if isinstance(header, dict) else {}, "revision"),
        )


class PromotionForwarding:
    """Asks the leader to promote a learner."""

    def __init__(
        self, view: LeaderView, fetch: PeerFetch, *, clock: Callable[[], float], timeout_seconds: float
    ) -> None:
        self._view = view
        self._fetch = fetch
        self._clock = clock
        self._timeout_seconds = timeout_seconds

    async def __call__(self, member_id: int, token: bytes | None = None) -> tuple[Member, ...]:
        """Return the members after the promotion. Raise EtcdError: the leader's refusal, NoLeader or Timeout.

        `token` is that of the client: the leader checks its permission again.
        """
        text = (token or b"").decode("latin-1")
        headers = {"Authorization": text} if text and text.isascii() and text.isprintable() else {}
        deadline = self._clock() + self._timeout_seconds
        error: EtcdError = NoLeader()
        while (left := deadline - self._clock()) > 0:
            urls = self._view.leader_peer_urls()
            if urls:
                error = Timeout()
            dial_seconds = DIAL_SHARE * self._timeout_seconds if len(urls) > 1 else None
            for url in urls:
                try:
                    return await self._ask(f"{url}/members/promote/{member_id}", headers, max(0.0, left), dial_seconds)
                except OSError, PeerFailed:
                    left = deadline - self._clock()
            await asyncio.sleep(RETRY_SECONDS)
        raise error

    async def _ask(
        self, url: str, headers: dict[str, str], timeout_seconds: float, dial_seconds: float | None
    ) -> tuple[Member, ...]:
        answer = await self._fetch(
            url,
            method="POST",
            headers=headers,
            timeout_seconds=timeout_seconds,
            dial_seconds=dial_seconds,
            body_bytes_max=ANSWER_BYTES_MAX,
        )
        if answer.status == 401 and PromoterUnknown.text.encode() in answer.body:
            raise PromoterUnknown
        if answer.status == 403 and PermissionDenied.text.encode() in answer.body:
            raise PermissionDenied
        if answer.status == 408:
            raise Timeout
        if answer.status == 412 and LearnerNotReady.text.encode() in answer.body:
            raise LearnerNotReady
        if answer.status == 412 and b"can only promote a learner member" in answer.body:
            raise MemberNotLearner
        if answer.status == 404 and b"membership: ID not found" in answer.body:
            raise MemberNotFound
        if answer.status != 200:
            raise PeerFailed(f"member promote: unknown error({answer.body[:200].decode(errors='replace')})")
        try:
            records = json.loads(answer.body)
            if not isinstance(records, list):
                raise PeerFailed("the members are no list")
            return tuple(Member.from_json(json.dumps(record)) for record in records)
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
            raise PeerFailed(f"no list of members: {error}") from None


def _object_of(body: bytes) -> dict[str, Any]:
    try:
        record = json.loads(body)
    except (ValueError, RecursionError) as error:
        raise PeerFailed(str(error)) from None
    if not isinstance(record, dict):
        raise PeerFailed("the answer is no JSON object")
    return record


def _integer(record: dict[str, Any], name: str) -> int:
    """Return a number; 0 if it is missing, because Go leaves out zeros."""
    value = record.get(name, 0)
    if type(value) is not int:
        raise PeerFailed(f"{name} is no integer")
    return value
