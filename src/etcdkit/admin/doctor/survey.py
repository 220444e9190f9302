"""Reads what the checks need from all members at once, by requests that each etcd from 3.5 on serves. Writes nothing.

What cannot be read is noted in `unchecked`, so that a report without findings does not claim too much.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Mapping
from contextlib import suppress
from math import inf
from pathlib import Path
from typing import Final, TypeVar

from etcdkit.admin.access import ClusterAccess
from etcdkit.admin.doctor import probes
from etcdkit.admin.doctor.facts import ClusterFacts, Hash, MemberFacts
from etcdkit.admin.errors import ClusterRefused
from etcdkit.admin.member_metrics import NoMetrics
from etcdkit.base.certificate_expiry import find_first_expiry
from etcdkit.base.errors import AuthFailed, EtcdError, PermissionDenied, UserEmpty
from etcdkit.base.ids import format_id
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.endpoint import Endpoint

ResponseT = TypeVar("ResponseT")

EXPIRY_METRIC: Final = "etcdkit_certificate_expiry_timestamp_seconds"
_REFUSALS: Final = (AuthFailed, PermissionDenied, UserEmpty)


class Survey:
    """One reading of one cluster."""

    def __init__(self, access: ClusterAccess, flags: Mapping[str, str]) -> None:
        self._access = access
        self._flags = flags
        self._context = access.make_ssl_context()
        self._clients: dict[str, AsyncRpcClient] = {}
        self._facts = ClusterFacts(now=time.time())

    async def run(self) -> ClusterFacts:
        """Raise ClusterRefused if the cluster refuses the user."""
        facts = self._facts
        try:
            await self._list_members()
            self._read_own_certificates()
            await asyncio.gather(*map(self._read_member, facts.members))
            await self._read_hashes()
            await asyncio.gather(self._read_alarms(), *map(self._read_later_status, facts.members))
        finally:
            await asyncio.gather(*(client.close() for client in self._clients.values()))
        facts.unchecked.sort()
        return facts

    def _client(self, endpoint: str) -> AsyncRpcClient:
        if endpoint not in self._clients:
            self._clients[endpoint] = self._access.make_async_client([endpoint], is_quiet=True)
        return self._clients[endpoint]

    async def _list_members(self) -> None:
        """Take the list of the newest term: a member that is cut off may have an old one."""
        given = self._access.endpoints
        calls = [self._client(each).cluster.member_list(linearizable=False) for each in given]  # needs no quorum
        results = await asyncio.gather(*map(_attempt, calls))
        lists = {each: found for each, found in zip(given, results, strict=True) if not isinstance(found, EtcdError)}
        # A gRPC proxy lists proxies in place of the members, without ids.
        proxies = [each for each, found in lists.items() if not any(member.ID for member in found.members)]
        lists = {each: found for each, found in lists.items() if each not in proxies}
        if not lists:
            _exit_if_refused(results)
            for each, is_learner in zip(given, await asyncio.gather(*map(self._is_learner, given)), strict=True):
                if each in proxies or is_learner:
                    kind = "a gRPC proxy" if each in proxies else "a learner"
                    raise ClusterRefused(f"{each} is {kind}: doctor needs the endpoint of a voter (--endpoints)")
            self._facts.list_error = "; ".join(f"{each}: {error}" for each, error in zip(given, results, strict=True))
            for each in filter(self._uses_tls, given):  # an expired certificate may be the cause
                self._facts.expiries |= await self._read_served_certificate(each)
            return
        if len({found.header.cluster_id for found in lists.values()}) > 1:
            ids = ", ".join(f"{each}: {format_id(found.header.cluster_id)}" for each, found in lists.items())
            raise ClusterRefused(f"the endpoints belong to different clusters ({ids})")
        # A given endpoint is known to work from here; an advertised one may lie behind a firewall.
        known = {found.header.member_id: each for each, found in lists.items()}
        newest = max(lists.values(), key=lambda found: found.header.raft_term)
        members = sorted(newest.members, key=lambda member: (member.name, member.ID))
        self._facts.members = [MemberFacts(member=member, endpoint=known.get(member.ID, "")) for member in members]

    async def _is_learner(self, endpoint: str) -> bool:
        """Ask the metrics: the refusal of a learner of 3.5 is retried until it looks like a timeout."""
        context, seconds = self._context, self._access.command_seconds
        try:
            metrics, _ = await asyncio.to_thread(probes.read_metrics, endpoint, context, seconds)
        except NoMetrics:
            return False
        return bool(metrics.get("etcd_server_is_learner", {}).get(""))

    def _read_own_certificates(self) -> None:
        for flag in ("cert", "cacert"):
            path = Path(self._flags.get(flag, ""))
            # A bundle, such as the system's, may have expired CAs. If a member has answered, it needs none of them.
            after = self._facts.now if flag == "cacert" and self._facts.members else -inf
            if path.is_file() and (expiry := find_first_expiry(path.read_bytes(), after=after)) is not None:
                self._facts.expiries[f"{path} (--{flag})"] = expiry

    async def _read_member(self, each: MemberFacts) -> None:
        # A given endpoint may be a proxy, which passes each request to another member.
        if not each.endpoint or await self._read_status(each, [each.endpoint]):
            await self._read_status(each, list(each.member.clientURLs))
        await asyncio.gather(self._read_metrics(each), self._read_certificates(each), self._find_open_urls(each))
        if each.answers and each.status is None:  # a learner takes no logins, nor does a member without a leader
            self._facts.unchecked.append(f"the status of {each.name}: {each.error}")

    async def _read_status(self, each: MemberFacts, candidates: list[str]) -> bool:
        """Return whether another member has answered in its place."""
        results = await asyncio.gather(*(_attempt(self._client(url).maintenance.status()) for url in candidates))
        _exit_if_refused(results)
        for url, found in zip(candidates, results, strict=True):
            if isinstance(found, EtcdError):
                each.endpoint, each.error = url, str(found)
            elif found.header.member_id != each.member.ID:
                each.endpoint, each.error = url, f"member {format_id(found.header.member_id)} answers there"
            else:
                each.endpoint, each.error, each.status = url, "", found
                return False
        return not all(isinstance(found, EtcdError) for found in results)

    async def _read_metrics(self, each: MemberFacts) -> None:
        if not each.endpoint:
            return
        context, seconds = self._context, self._access.command_seconds
        try:
            metrics, offset = await asyncio.to_thread(probes.read_metrics, each.endpoint, context, seconds)
            if format_id(each.member.ID) not in metrics.get("etcd_server_id", {}):
                raise NoMetrics("they are not this member's")
        except NoMetrics as error:
            if each.status is not None:
                self._facts.unchecked.append(f"clock, syncs and leader changes of {each.name}: /metrics: {error}")
            return
        each.metrics, each.clock_offset = metrics, offset
        each.expiries |= {path: int(expiry) for path, expiry in metrics.get(EXPIRY_METRIC, {}).items()}

    async def _read_certificates(self, each: MemberFacts) -> None:
        member = each.member
        for url in filter(self._uses_tls, (*member.clientURLs, *member.peerURLs)):
            each.expiries |= await self._read_served_certificate(url)

    async def _read_served_certificate(self, url: str) -> dict[str, int]:
        try:
            return {url: await asyncio.to_thread(probes.read_expiry, url, self._access.dial_seconds)}
        except (OSError, ValueError) as error:
            self._facts.unchecked.append(f"the certificate of {url}: {error}")
            return {}

    async def _find_open_urls(self, each: MemberFacts) -> None:
        if each.status is None:
            return
        for url in each.member.clientURLs:
            if await probes.is_open(url, self._access.dial_seconds, uses_tls=self._uses_tls(url)):
                each.open_urls.append(url)
        url = each.endpoint  # from here, the advertised ones may be out of reach
        if not each.open_urls and url not in each.member.clientURLs:
            if await probes.is_open(url, self._access.dial_seconds, uses_tls=self._uses_tls(url)):
                each.open_urls.append(url)

    async def _read_hashes(self) -> None:
        """Hash the present state; under writes also a revision that all voters have. Learners take no such request.

        Asked for the revision of a compaction, etcd may answer from a cache, with the compaction before it. So only the
        present state tells the compacted revision, and is comparable if nothing was written since.
        """
        asked = [each for each in self._facts.voters if each.status is not None]
        await asyncio.gather(*(self._read_hash(each, 0) for each in asked))
        asked = [each for each in asked if each.compacted_revision is not None]
        if not _are_comparable(asked):
            revision = min(each.status.header.revision for each in asked if each.status is not None)
            await asyncio.gather(*(self._read_hash(each, revision) for each in asked))
            if not _are_comparable(asked):
                self._facts.unchecked.append("some hashes: the members are not at the same compaction")

    async def _read_hash(self, each: MemberFacts, revision: int) -> None:
        assert each.status is not None
        try:
            found = await self._client(each.endpoint).maintenance.hash_kv(revision)
        except EtcdError as error:
            self._facts.unchecked.append(f"the hash of {each.name}: {error}")
            return
        if found.header.member_id != each.member.ID:
            self._facts.unchecked.append(f"the hash of {each.name}: another member answers at {each.endpoint}")
            return
        if not revision:
            each.compacted_revision = max(found.compact_revision, 0)
        # The header of etcd 3.5 may be newer than its hash, unless nothing was written meanwhile.
        unchanged = found.header.revision if found.header.revision == each.status.header.revision else 0
        if last := revision or found.hash_revision or unchanged:
            each.hash = Hash(found.compact_revision, last, found.hash)

    async def _read_later_status(self, each: MemberFacts) -> None:
        if each.status is not None:
            with suppress(EtcdError):
                found = await self._client(each.endpoint).maintenance.status()
                if found.header.member_id == each.member.ID:
                    each.later_status = found

    async def _read_alarms(self) -> None:
        """The request needs a quorum."""
        for each in self._facts.voters:
            if each.status is not None and each.has_leader:
                with suppress(EtcdError):
                    self._facts.alarms = list((await self._client(each.endpoint).maintenance.alarms()).alarms)
                    self._facts.has_committed = True
                    return
        if self._facts.members:
            self._facts.unchecked.append("the alarms: no member with a leader has answered")

    def _uses_tls(self, url: str) -> bool:
        return Endpoint(url).uses_tls(self._context is not None)


def _are_comparable(members: list[MemberFacts]) -> bool:
    spans = {None if each.hash is None else (each.hash.first, each.hash.last) for each in members}
    return len(members) < 2 or (len(spans) == 1 and None not in spans)


async def _attempt(call: Awaitable[ResponseT]) -> ResponseT | EtcdError:
    try:
        return await call
    except EtcdError as error:
        return error


def _exit_if_refused(results: list[ResponseT | EtcdError]) -> None:
    for error in results:
        if isinstance(error, _REFUSALS):
            raise ClusterRefused(f"{error}: doctor needs a user with the role root (--user)")
