"""Reads what the checks need from all members at once, by requests that each etcd from 3.5 on serves. Writes no key.

    member list > status, metrics, ports > hashes > status > roles > commits > log indexes > users > metrics
    > standby

What cannot be read is noted with the checks that need it.
"""

import asyncio
from collections.abc import Awaitable
from functools import partial
from math import inf
from pathlib import Path
from time import monotonic
from typing import Final

from etcdkit.admin.access import ClusterAccess
from etcdkit.admin.doctor import probes
from etcdkit.admin.doctor.facts import APPLIED_METRIC, METRIC_CHECKS, ClusterFacts, Hash, MemberFacts
from etcdkit.admin.doctor.roles import RoleView, find_differences
from etcdkit.admin.doctor.split_brain import read_logs
from etcdkit.admin.errors import ClusterRefused
from etcdkit.admin.member_metrics import NoMetrics
from etcdkit.base.certificates.expiry import find_first_expiry
from etcdkit.base.display.quorum_advice import CHOOSE_CLUSTER
from etcdkit.base.errors import (
    DEADLINE_EXCEEDED,
    UNAVAILABLE,
    AuthFailed,
    EtcdError,
    NotSupportedForLearner,
    PermissionDenied,
    UserEmpty,
)
from etcdkit.base.go.urls import is_unspecified
from etcdkit.base.ids import format_id
from etcdkit.base.loop.patience import wait_patiently
from etcdkit.client.core.failure import explain
from etcdkit.client.rpc import method
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.member_identity import STATUS_PROBES, MemberIdentity, WrongMember

type AuthAnswer = rpc.AuthStatusResponse | rpc.AuthUserListResponse | rpc.AuthRoleListResponse
type Answer = rpc.StatusResponse | rpc.HashKVResponse | rpc.AlarmResponse | rpc.MemberListResponse | AuthAnswer

EXPIRY_METRIC: Final = "etcdkit_certificate_expiry_timestamp_seconds"
HASH_STEPS_METRIC: Final = "etcdkit_hash_steps_total"
# Each retry would begin the hash anew, and its steps would count as progress.
_HASH_ONCE: Final = method.Method(method.MAINTENANCE_HASH_KV.path, rpc.HashKVResponse, repeatable=False)
# So many requests go through the log of each voter, so that an idle one has recent syncs, too.
SYNC_PROBES: Final = 6
# If the members list different roles, they are asked again: one may not have applied a promotion yet.
ROLE_PAUSES_SECONDS: Final = (0.0, 0.2, 1.0)
# An endpoint that has not listed the members after this time may be a learner.
LIST_SECONDS_USUAL: Final = 0.5
# The standby is asked so often whether it has applied a new entry.
FOLLOW_PAUSE_SECONDS: Final = 0.1
_NEEDS_VOTER: Final = "doctor needs the endpoint of a voter (--endpoints)"


class Survey:
    """One reading of one cluster. It fills `facts`."""

    def __init__(self, access: ClusterAccess, facts: ClusterFacts, *, limits_hashes: bool = False) -> None:
        self._limits_hashes = limits_hashes
        self._access = access
        self._facts = facts
        self._context = access.ssl_context()  # for HTTP/1.1
        self._clients: dict[str, AsyncRpcClient] = {}
        self._balancers: set[str] = set()  # URLs at which several members have answered

    async def run(self) -> None:
        """Raise ClusterRefused."""
        facts = self._facts
        try:
            await self._list_members()
            if facts.wants("certificates"):
                self._read_own_certificates()
            await asyncio.gather(*map(self._read_member, facts.members))
            if self._balancers and not any(each.answers for each in facts.voters):
                url = min(self._balancers)
                raise ClusterRefused(f"{url} is a load balancer: doctor needs each member's own address (--endpoints)")
            answering = [each for each in facts.members if each.status is not None]
            if facts.wants("hashes"):
                await self._read_hashes()
            if facts.wants("agreement", "lag", "hashes", "standby"):
                await asyncio.gather(*map(self._read_later_status, answering))
            if facts.wants("agreement"):
                await self._read_roles([each for each in answering if each.later_status is not None])
            if facts.wants("commits", "quorum", "alarms", "syncs"):
                await asyncio.gather(*map(self._commit, facts.voters))
            if facts.wants("agreement"):
                await self._read_logs()
            if facts.wants("hashes"):
                await self._read_auth_states()
            if facts.wants("quota", "syncs", "leader-changes"):
                await asyncio.gather(*(self._read_metrics(each) for each in facts.members if each.metrics))
            if facts.wants("standby") and (standby := facts.standby) and standby.member.isLearner:
                await self._read_following(standby)
        finally:
            await asyncio.gather(*(client.close() for client in self._clients.values()))

    def _client(self, endpoint: str) -> AsyncRpcClient:
        if endpoint not in self._clients:
            self._clients[endpoint] = self._access.make_async_client([endpoint], is_quiet=True)
        return self._clients[endpoint]

    async def _list_members(self) -> None:
        """Take the list of the newest term: a member that is cut off may have an old one."""
        facts, given = self._facts, self._facts.endpoints
        results = dict(zip(given, await asyncio.gather(*map(self._list_members_at, given)), strict=True))
        errors = {each: found for each, found in results.items() if isinstance(found, EtcdError)}
        lists = {each: found for each, found in results.items() if not isinstance(found, EtcdError)}
        # A gRPC proxy lists proxies in place of the members, without ids.
        proxies = [each for each, found in lists.items() if not any(member.ID for member in found.members)]
        lists = {each: found for each, found in lists.items() if each not in proxies}
        if not lists:
            _raise_if_refused(list(errors.values()), AuthFailed)
            if proxies:
                raise ClusterRefused(f"{proxies[0]} is a gRPC proxy: {_NEEDS_VOTER}")
            are_learners = await asyncio.gather(*map(self._read_without_list, given))
            if all(are_learners):
                raise ClusterRefused(f"{given[0]} is a learner: {_NEEDS_VOTER}")
            # A member that has started without a quorum accepts connections, but does not answer.
            facts.may_have_survivor = any(are_learners) or any(_hangs(error) for error in errors.values())
            facts.list_error = "; ".join(f"{each}: {explain(error)}" for each, error in errors.items())
            return
        if len({found.header.cluster_id for found in lists.values()}) > 1:
            ids = ", ".join(f"{each}: {format_id(found.header.cluster_id)}" for each, found in lists.items())
            raise ClusterRefused(f"the endpoints belong to different clusters ({ids}). {CHOOSE_CLUSTER}")
        # A given endpoint is known to work from here; an advertised one may lie behind a firewall.
        facts.member_by_endpoint = {each: found.header.member_id for each, found in lists.items()}
        known = {member_id: each for each, member_id in facts.member_by_endpoint.items()}
        newest = max(lists.values(), key=lambda found: found.header.raft_term)
        members = sorted(newest.members, key=lambda member: (member.name, member.ID))
        facts.cluster_id = newest.header.cluster_id
        facts.members = [MemberFacts(member=member, endpoint=known.get(member.ID, "")) for member in members]
        facts.member_lists = {each: sorted(member.ID for member in found.members) for each, found in lists.items()}
        for url in (url for member in members if member.isLearner for url in member.clientURLs):
            self._client(url)._borrow_token(self._client(known[newest.header.member_id]))
        advertised = {Endpoint(url).address for member in members for url in member.clientURLs}
        for each, error in errors.items():
            if Endpoint(each).address in advertised:
                continue
            if facts.wants("standby") and facts.standby is None and await self._is_stray_learner(each):
                facts.stray_learners.append(each)
            else:
                facts.note_unchecked(f"the endpoint {each}: {explain(error)}", "members")

    async def _list_members_at(self, endpoint: str) -> rpc.MemberListResponse | EtcdError:
        """Do not wait for a learner: in 3.5, its refusal is retried until the timeout."""
        call = self._client(endpoint).cluster.member_list(linearizable=False)  # needs no quorum
        listing = asyncio.create_task(_attempt(call))
        await asyncio.wait([listing], timeout=LIST_SECONDS_USUAL)
        if not listing.done() and _is_learner(await self._find_metrics(endpoint)):
            listing.cancel()
            return NotSupportedForLearner()
        return await listing

    async def _is_stray_learner(self, endpoint: str) -> bool:
        metrics = await self._find_metrics(endpoint)
        is_member = any(format_id(each.member.ID) in metrics.get("etcd_server_id", {}) for each in self._facts.members)
        return _is_learner(metrics) and not is_member

    async def _find_metrics(self, endpoint: str) -> dict[str, dict[str, float]]:
        """Return none if they cannot be read."""
        seconds = self._access.command_seconds
        try:
            return (await asyncio.to_thread(probes.read_metrics, endpoint, self._context, seconds))[0]
        except NoMetrics:
            return {}

    async def _read_without_list(self, endpoint: str) -> bool:
        """Ask the metrics, because a login needs a quorum. Return whether it is a learner."""
        metrics, _ = await asyncio.gather(self._find_metrics(endpoint), self._read_wait_reason(endpoint))
        if _is_learner(metrics):  # In 3.5, its refusal looks like a timeout.
            return True  # It may name a leader that is long gone.
        if "etcd_server_has_leader" in metrics:
            self._facts.leader_by_endpoint[endpoint] = bool(metrics["etcd_server_has_leader"].get(""))
        if self._facts.wants("certificates") and self._uses_tls(endpoint):  # an expired one may be the cause
            self._facts.expiries |= await self._read_served_certificate(endpoint)
        return False

    async def _read_wait_reason(self, endpoint: str) -> None:
        seconds = self._access.command_seconds
        if reason := await asyncio.to_thread(probes.read_wait_reason, endpoint, self._context, seconds):
            self._facts.wait_reasons[endpoint] = reason

    def _read_own_certificates(self) -> None:
        for flag in ("cert", "cacert"):
            path = Path(self._facts.flags.get(flag, ""))
            # A bundle, such as the system's, may have expired CAs. If a member has answered, it needs none of them.
            after = self._facts.now if flag == "cacert" and self._facts.members else -inf
            if path.is_file() and (expiry := find_first_expiry(path.read_bytes(), after=after)) is not None:
                self._facts.expiries[f"{path} (--{flag})"] = expiry

    async def _read_member(self, each: MemberFacts) -> None:
        facts = self._facts
        # A given endpoint may be a proxy, which passes each request to another member.
        given = [url for url, member_id in facts.member_by_endpoint.items() if member_id == each.member.ID]
        if not given or await self._read_status(each, given) or each.endpoint in self._balancers:
            await self._read_status(each, list(each.member.clientURLs))
        reads = []
        is_own_endpoint = each.endpoint and not each.other_cluster and each.endpoint not in self._balancers
        # Metrics have no cluster id. Without a status they tell whether the member runs: a login needs a quorum.
        if is_own_endpoint and (each.status is None or facts.wants("standby", "authentication", *METRIC_CHECKS)):
            reads.append(self._read_metrics(each))
        if is_own_endpoint and each.status is None:
            reads.append(self._read_wait_reason(each.endpoint))
        if facts.wants("certificates"):
            reads.append(self._read_certificates(each))
        if facts.wants("authentication") and each.status is not None:
            reads.append(self._find_open_ports(each))
        await asyncio.gather(*reads)
        if facts.wants("history") and each.is_leader and each.metrics and each.compacts_by_itself is None:
            arguments = each.endpoint, self._context, self._access.command_seconds
            each.has_retention_flag = await asyncio.to_thread(probes.has_retention_flag, *arguments)

    async def _read_status(self, each: MemberFacts, candidates: list[str]) -> bool:
        """Return whether another member has answered in its place."""
        results = await asyncio.gather(*(_attempt(self._probe_status(url)) for url in candidates))
        _raise_if_refused([found for found in results if isinstance(found, EtcdError)])
        answers = list(zip(candidates, results, strict=True))
        # One of several URLs may well lead elsewhere from here, such as localhost.
        own = [(url, found) for url, found in answers if not self._describe_failure(each, found)]
        for url, found in own[:1] or answers:
            if each.other_cluster:
                break
            each.endpoint, each.error = url, self._describe_failure(each, found)
            each.is_misaddressed = is_unspecified(url) or isinstance(found, WrongMember)
            if not isinstance(found, EtcdError):
                if not each.error:
                    each.status = found
                    return False
                each.is_misaddressed = True
                if found.header.cluster_id != self._facts.cluster_id and not is_unspecified(url):
                    each.other_cluster = found.header.cluster_id
        return not all(isinstance(found, EtcdError) for found in results)

    async def _probe_status(self, url: str) -> rpc.StatusResponse:
        """Raise WrongMember at a load balancer, where one request may reach the right member by chance."""
        status = self._client(url).maintenance.status
        first = await status()
        for found in await asyncio.gather(*(_attempt(status()) for _ in range(STATUS_PROBES))):
            if not isinstance(found, EtcdError) and found.header.member_id != first.header.member_id:
                self._balancers.add(url)
        if url in self._balancers:
            raise WrongMember("several members answer there")
        return first

    def _describe_failure(self, each: MemberFacts, found: Answer | EtcdError) -> str:
        """Return why this is no answer of the member; nothing if it is one."""
        if isinstance(found, EtcdError):
            return str(explain(found))
        identity = MemberIdentity(cluster_id=self._facts.cluster_id, member_id=each.member.ID)
        return identity.describe_mismatch(found.header)

    async def _ask[AnswerT: Answer](
        self, each: MemberFacts, call: Awaitable[AnswerT], what: str, *checks: str
    ) -> AnswerT | None:
        """Return the member's answer, or note that the checks lack it."""
        found = await _attempt(call)
        if (failure := self._describe_failure(each, found)) or isinstance(found, EtcdError):
            self._facts.note_unchecked(f"{what} of {each.name}: {failure}", *checks)
            return None
        return found

    async def _read_metrics(self, each: MemberFacts) -> None:
        seconds = self._access.command_seconds
        try:
            metrics, offset = await asyncio.to_thread(probes.read_metrics, each.endpoint, self._context, seconds)
            if format_id(each.member.ID) not in metrics.get("etcd_server_id", {}):
                raise NoMetrics("they are not this member's")
        except NoMetrics as error:
            if each.status is not None:
                self._facts.note_unchecked(f"/metrics of {each.name}: {error}", *METRIC_CHECKS)
            return
        each.first_metrics, each.metrics, each.clock_offset = each.metrics or metrics, metrics, offset
        each.expiries |= {path: int(expiry) for path, expiry in metrics.get(EXPIRY_METRIC, {}).items()}
        if offset is None:
            self._facts.note_unchecked(f"the clock of {each.name}: /metrics has no date", "clocks")

    async def _read_certificates(self, each: MemberFacts) -> None:
        member = each.member
        for url in filter(self._uses_tls, (*member.clientURLs, *member.peerURLs)):
            each.expiries |= await self._read_served_certificate(url)

    async def _read_served_certificate(self, url: str) -> dict[str, int]:
        try:
            return {url: await asyncio.to_thread(probes.read_expiry, url, self._access.dial_seconds)}
        except (OSError, ValueError) as error:
            self._facts.note_unchecked(f"the certificate of {url}: {error}", "certificates")
            return {}

    async def _find_open_ports(self, each: MemberFacts) -> None:
        assert each.status is not None
        # From here, the advertised URLs may be out of reach. Only up to 3.5, the peer port serves the KV API.
        urls = {Endpoint(url).address: url for url in (each.endpoint, *each.member.clientURLs)}.values()
        peer_urls = list(each.member.peerURLs) if each.status.version.startswith(("3.4.", "3.5.")) else []
        is_protected = False  # whether a client URL has refused us
        for url in (*urls, *peer_urls):
            try:
                has_v3, has_v2 = await probes.find_open_apis(
                    url, self._access.dial_seconds, uses_tls=self._uses_tls(url), is_peer=url in peer_urls
                )
            except ConnectionError as error:
                self._facts.note_unchecked(f"who may use {url}: {error}", "authentication")
                continue
            if has_v3:
                (each.open_peer_urls if url in peer_urls else each.open_urls).append(url)
            if has_v2:
                each.open_v2_urls.append(url)
            is_protected = is_protected or not (has_v3 or url in peer_urls)
        for url in each.member.peerURLs if is_protected else ():
            if await asyncio.to_thread(probes.is_peer_port_open, url, self._access.dial_seconds):
                each.open_raft_urls.append(url)

    async def _read_hashes(self) -> None:
        """Hash the present state; under writes also a revision that all voters have. Learners take no such request.

        Asked for the revision of a compaction, etcd may answer from a cache, with the compaction before it. So only the
        present state tells the compacted revision, and is comparable if nothing was written since.
        """
        asked = [each for each in self._facts.voters if each.status is not None]
        has_answered = await asyncio.gather(*(self._read_hash(each, 0) for each in asked))
        asked = [each for each, is_read in zip(asked, has_answered, strict=True) if is_read]
        if not _are_comparable(asked):
            revision = min(each.status.header.revision for each in asked if each.status is not None)
            has_answered = await asyncio.gather(*(self._read_hash(each, revision) for each in asked))
            if all(has_answered) and not _are_comparable(asked):
                self._facts.note_unchecked("some hashes: the members are not at the same compaction", "hashes")

    async def _read_hash(self, each: MemberFacts, revision: int) -> bool:
        """Return whether the member has answered."""
        assert each.status is not None
        found = await self._ask(each, self._wait_hash(each.endpoint, revision), "the hash", "hashes")
        if found is None:
            return False
        # The header of etcd 3.5 may be newer than its hash, unless nothing was written meanwhile.
        unchanged = found.header.revision if found.header.revision == each.status.header.revision else 0
        if last := revision or found.hash_revision or unchanged:
            each.hash = Hash(found.compact_revision, last, found.hash)
        return True

    async def _wait_hash(self, endpoint: str, revision: int) -> rpc.HashKVResponse:
        """A hash reads the whole store, so the default timeout counts only the time without progress."""
        client, seconds = self._client(endpoint), self._access.command_seconds
        if not self._limits_hashes:
            attempt = client.call(_HASH_ONCE, rpc.HashKVRequest(revision=revision), None)
            try:
                return await wait_patiently(attempt, partial(self._read_steps, endpoint), seconds)
            except TimeoutError:
                raise EtcdError(f"no answer and no sign of progress for {seconds:g} s", DEADLINE_EXCEEDED) from None
            except EtcdError as error:
                if error.code != UNAVAILABLE:  # after a broken connection, retries get the usual timeout
                    raise
        return await client.maintenance.hash_kv(revision)

    async def _read_steps(self, endpoint: str) -> float | None:
        return (await self._find_metrics(endpoint)).get(HASH_STEPS_METRIC, {}).get("")

    async def _read_auth_states(self) -> None:
        """Ask all voters, and then all again. The request goes through the log, where etcd 3.4 would not know it."""
        asked = [each for each in self._facts.voters if each.status is not None and each.works]
        if len(asked) > 1 and not any(it.status and it.status.version.startswith("3.4.") for it in self._facts.members):
            await asyncio.gather(*map(self._read_auth_state, asked))
            await asyncio.gather(*(self._read_auth_names(each) for each in asked if each.auth_states))
            await asyncio.gather(*(self._read_auth_state(each) for each in asked if each.auth_states))

    async def _read_auth_state(self, each: MemberFacts) -> None:
        call = self._client(each.endpoint).call(method.AUTH_STATUS, rpc.AuthStatusRequest())
        if found := await self._ask(each, call, "the users", "hashes"):
            each.auth_states.append((found.authRevision, found.enabled))

    async def _read_auth_names(self, each: MemberFacts) -> None:
        call = self._client(each.endpoint).call
        users = await self._ask(each, call(method.USER_LIST, rpc.AuthUserListRequest()), "the users", "hashes")
        roles = await self._ask(each, call(method.ROLE_LIST, rpc.AuthRoleListRequest()), "the roles", "hashes")
        if users and roles:
            each.auth_names = sorted(users.users), sorted(roles.roles)

    async def _read_later_status(self, each: MemberFacts) -> None:
        call = self._client(each.endpoint).maintenance.status()
        each.later_status = await self._ask(each, call, "the second status", "agreement", "lag", "hashes")

    async def _read_roles(self, members: list[MemberFacts]) -> None:
        facts = self._facts
        for seconds in ROLE_PAUSES_SECONDS:
            await asyncio.sleep(seconds)
            views = [view for view in await asyncio.gather(*map(self._read_role_view, members)) if view]
            facts.role_views += views
            differences = find_differences(views)
            if not differences or any(each.is_certain for each in find_differences(facts.role_views)):
                return
        name = differences[0].as_learner.name
        facts.note_unchecked(f"the roles that {name} lists: they differ, but it is behind the others", "agreement")

    async def _read_role_view(self, each: MemberFacts) -> RoleView | None:
        client, what = self._client(each.endpoint), "the member list"
        before = await self._ask(each, client.maintenance.status(), what, "agreement")
        if before is None:
            return None
        if before.isLearner:  # a learner of 3.5 refuses to list the members
            members = [rpc.Member(ID=each.member.ID, isLearner=True)]
        elif listed := await self._ask(each, client.cluster.member_list(linearizable=False), what, "agreement"):
            members = list(listed.members)
        else:
            return None
        after = await self._ask(each, client.maintenance.status(), what, "agreement")
        if after is None:
            return None
        return RoleView(
            name=each.name,
            applied_before=before.raftAppliedIndex,
            applied_after=after.raftIndex,  # upstream changes its list before it raises the applied index
            voter_ids=frozenset(member.ID for member in members if not member.isLearner),
            learner_ids=frozenset(member.ID for member in members if member.isLearner),
        )

    async def _commit(self, each: MemberFacts) -> None:
        """Ask for the alarms. That request is an entry of the log, which the member must apply, as it does a put."""
        if each.has_leader and each.status is None:
            each.commit_error = each.error  # So is a login.
        elif each.has_leader:
            for _ in range(SYNC_PROBES if self._facts.wants("syncs") else 1):
                found = await _attempt(self._client(each.endpoint).maintenance.alarms())
                each.commit_error = self._describe_failure(each, found)
                if each.commit_error or isinstance(found, EtcdError):
                    return
                self._facts.alarms = list(found.alarms)

    async def _read_logs(self) -> None:
        facts = self._facts
        # A member that commits nothing has its own finding, and would only cost another timeout.
        stuck = {each.member.ID for each in facts.members if each.commit_error}
        reached = facts.member_by_endpoint | {each.endpoint: each.member.ID for each in facts.members if each.status}
        clients = {url: self._client(url) for url, member_id in reached.items() if member_id not in stuck}
        if len(clients) > 1:
            facts.log_readings = [reading async for reading in read_logs(clients, self._access.command_seconds)]
            for url in clients.keys() - {reading.endpoint for reading in facts.log_readings}:
                facts.note_unchecked(f"the log at {url}: it has stopped answering", "agreement")

    async def _read_following(self, standby: MemberFacts) -> None:
        """Commit an entry, so that even an idle cluster has one, and wait until the standby applies any."""
        facts = self._facts
        voter = next((each for each in facts.voters if each.status is not None and each.works), None)
        before = await self._read_applied(standby) if standby.answers else None
        if before is None or voter is None:
            return
        if await self._ask(voter, self._client(voter.endpoint).maintenance.alarms(), "a commit", "standby") is None:
            return
        deadline = monotonic() + self._access.command_seconds
        while (await self._read_applied(standby) or 0) <= before:
            if monotonic() >= deadline:
                standby.follows = False
                return
            await asyncio.sleep(FOLLOW_PAUSE_SECONDS)
        standby.follows = True

    async def _read_applied(self, each: MemberFacts) -> float | None:
        """A learner that is cut off does not know a new login, and then gives no status."""
        if each.status is None:
            return (await self._find_metrics(each.endpoint)).get(APPLIED_METRIC, {}).get("")
        found = await _attempt(self._client(each.endpoint).maintenance.status())
        return None if isinstance(found, EtcdError) else found.raftAppliedIndex

    def _uses_tls(self, url: str) -> bool:
        return Endpoint(url).uses_tls(self._context is not None)


def _is_learner(metrics: dict[str, dict[str, float]]) -> bool:
    return bool(metrics.get("etcd_server_is_learner", {}).get(""))


def _hangs(error: EtcdError) -> bool:
    return error.reason.startswith(("no answer in time", "i/o timeout"))


def _are_comparable(members: list[MemberFacts]) -> bool:
    spans = {None if each.hash is None else (each.hash.first, each.hash.last) for each in members}
    return len(members) < 2 or (len(spans) == 1 and None not in spans)


async def _attempt[ResponseT](call: Awaitable[ResponseT]) -> ResponseT | EtcdError:
    try:
        return await call
    except EtcdError as error:
        return error


def _raise_if_refused(errors: list[EtcdError], *also: type[EtcdError]) -> None:
    for error in errors:
        if isinstance(error, (PermissionDenied, UserEmpty, *also)):
            raise ClusterRefused(f"{error}: doctor needs a user with the role root (--user)")
