"""The calls of `etcdctl dashboard`: one client for the cluster, and one for each address of a member.

A member is reached at the endpoint that was given for it; otherwise, at an address that it advertises. If the
given endpoints stop answering, the client for the cluster moves to another member.
"""

import asyncio
import time
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from http import HTTPStatus
from typing import Final

from google.protobuf.message import Message

from etcdkit.admin.backup.v2_keys import IN_USE_METRIC, KEYS_PATH, lists_keys
from etcdkit.admin.doctor.split_brain import describe_split, read_logs
from etcdkit.admin.http import NoResponse
from etcdkit.admin.member_metrics import NoMetrics, fetch_metrics, fetch_page, parse_metrics
from etcdkit.api.dashboard.calls import ANSWER_SECONDS_DEFAULT, LoginNeedsQuorum
from etcdkit.api.dashboard.fields import INT64_MAX
from etcdkit.api.dashboard.member_route import MemberAddress, MemberRoute
from etcdkit.base.errors import UNAVAILABLE, AuthError, EtcdError, FutureRev
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.core.failure import MEMBER_FAULTS, Failure, classify, explain
from etcdkit.client.rpc import method
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.aio_caller import call_metadata
from etcdkit.client.rpc.client import USE_DEFAULT
from etcdkit.client.rpc.method import Method
from etcdkit.client.writes import is_write
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.member_identity import MemberIdentity, are_metrics_of

LOOK_SECONDS_MAX: Final = 2.0
# A call that takes longer is a reason to look whether its member still answers.
DOUBT_SECONDS: Final = 1.0
# Upstream checks a watch's permission only at its start. So it is checked again for changes that come so much later.
PERMISSION_SECONDS: Final = 1.0


def _timeout_of[Answer: Message](target: Method[Answer]) -> method.RpcTimeout:
    """These calls take as long as the data are large."""
    return None if target.path in (method.MAINTENANCE_DEFRAGMENT.path, method.KV_COMPACT.path) else USE_DEFAULT


class Forwarder:
    """Implements `api.dashboard.calls.Calls` with the settings of an etcdctl session."""

    def __init__(self, session: Session) -> None:
        self.answer_seconds = ANSWER_SECONDS_DEFAULT
        self._session = session
        self._cluster = session.make_async_client(is_quiet=True)
        self._endpoints = list(session.endpoints)  # those of `_cluster`
        self._in_doubt = asyncio.Event()
        self._members: list[rpc.Member] = []
        self._cluster_id = 0  # of the last member list, from which callers take their members
        self._clients: dict[str, AsyncRpcClient] = {}  # by endpoint
        self._given: dict[str, int] = {}  # the member ID at each given endpoint that has answered
        self._last_used: dict[int, MemberAddress] = {}

    @property
    def is_one_member(self) -> bool:
        return len(self._endpoints) == 1 and self._endpoints == list(self._session.endpoints)

    async def check_password(self) -> None:
        """Raise if the cluster refuses the user. During an outage the page is needed most, so that is no error."""
        if not self._cluster.has_user:
            return
        try:
            await self._cluster.authenticate(LOOK_SECONDS_MAX)
        except EtcdError as error:
            if classify(error) is Failure.FINAL or isinstance(explain(error), AuthError):
                raise

    async def call[Answer: Message](
        self, target: Method[Answer], request: Message, at: rpc.Member | None = None
    ) -> Answer:
        if at is not None:
            return await self._route(at).call(target, request)
        doubt = asyncio.get_running_loop().call_later(DOUBT_SECONDS, self._in_doubt.set)
        try:
            if self._cluster._login.token is None and await self.is_leaderless():
                raise LoginNeedsQuorum
            answer = await self._cluster.call(target, request, _timeout_of(target))
        except EtcdError as error:  # The page shows only the text.
            if error.code == UNAVAILABLE:
                self._in_doubt.set()
            raise explain(error, is_write=is_write(target)) from None
        finally:
            doubt.cancel()
        if isinstance(answer, rpc.MemberListResponse):
            if answer.header.cluster_id != self._cluster_id:
                self._given.clear()
            self._cluster_id, self._members = answer.header.cluster_id, list(answer.members)
            # Now, so that an endpoint that is down does not use up the time limit of calls to other members.
            await asyncio.gather(*(self._identify(each) for each in self._session.endpoints if each not in self._given))
        return answer

    async def stream(self, path: bytes, request: Message, at: rpc.Member | None = None) -> AsyncGenerator[bytes]:
        client = self._cluster if at is None else self._client((await self._route(at).locate()).url)
        checked_at = time.monotonic()
        async with aclosing(client.read_stream(path, request)) as messages:
            async for message in messages:
                if isinstance(request, rpc.WatchRequest) and time.monotonic() > checked_at + PERMISSION_SECONDS:
                    await self._check_permission(request.create_request)
                    checked_at = time.monotonic()
                yield message

    async def _check_permission(self, watch: rpc.WatchCreateRequest) -> None:
        """Raise if the user may not read the watched keys. A read at a future revision touches no key."""
        request = rpc.RangeRequest(key=watch.key, range_end=watch.range_end, revision=INT64_MAX, serializable=True)
        try:
            await self.call(method.KV_RANGE, request)
        except EtcdError as error:
            if error.text != FutureRev.text:
                raise

    async def read_metrics(self, member: rpc.Member) -> str:
        context = self._session.ssl_context()
        for endpoint in self._endpoints_of(member):
            try:
                answer = await asyncio.to_thread(fetch_metrics, endpoint, context, seconds=LOOK_SECONDS_MAX)
            except NoMetrics:
                continue
            text = answer.body.decode(errors="replace")
            if are_metrics_of(member.ID, text):
                return text
        return ""

    async def is_leaderless(self) -> bool:
        refusals = await asyncio.gather(*(self._ask_for_leader(endpoint) for endpoint in self._endpoints))
        answers = [each for each in refusals if each is Failure.NO_LEADER or each not in MEMBER_FAULTS]
        return set(answers) == {Failure.NO_LEADER}

    async def _ask_for_leader(self, endpoint: str) -> Failure | None:
        """Return how a call that requires a leader fails. It goes around the client, which would first log in."""
        deadline, metadata = time.monotonic() + LOOK_SECONDS_MAX, call_metadata(b"", needs_leader=True)
        try:
            channel = (await self._client(endpoint).connected(deadline)).channel
            await channel.unary(method.MAINTENANCE_STATUS.path, b"", deadline - time.monotonic(), metadata)
        except EtcdError as error:
            return classify(error)
        return None

    async def find_split(self) -> str:
        if len(self._session.endpoints) == 1:
            return ""
        clients = {endpoint: self._client(endpoint) for endpoint in self._session.endpoints}
        readings = []
        with suppress(TimeoutError):  # A member that hangs must not hold up the page.
            async with asyncio.timeout(2 * LOOK_SECONDS_MAX):
                async for reading in read_logs(clients, LOOK_SECONDS_MAX):
                    readings.append(reading)
        return describe_split(readings)

    async def has_v2_keys(self) -> bool | None:
        context = self._session.ssl_context()
        for endpoint in self._endpoints:
            try:
                answer = await asyncio.to_thread(fetch_page, endpoint, KEYS_PATH, context, seconds=LOOK_SECONDS_MAX)
                if answer.status != HTTPStatus.UNAUTHORIZED:
                    return lists_keys(answer)
                # With v3 authentication, an etcdkit member refuses the listing even if v2 was never used.
                metrics = await asyncio.to_thread(fetch_page, endpoint, "/metrics", context, seconds=LOOK_SECONDS_MAX)
            except NoResponse, OSError:
                continue
            return False if parse_metrics(metrics.body).get(IN_USE_METRIC) == {"": 0} else None
        raise EtcdError("no endpoint answers HTTP requests", UNAVAILABLE)

    async def keep_connected(self) -> None:
        """Move to another voter whenever no endpoint in use answers. Never returns."""
        while True:
            await self._in_doubt.wait()
            spares = [url for member in self._members if not member.isLearner for url in self._endpoints_of(member)]
            candidates = list(dict.fromkeys([*self._endpoints, *spares]))
            answers = await asyncio.gather(*(self._answers(endpoint) for endpoint in candidates))
            answering = [endpoint for endpoint, answer in zip(candidates, answers, strict=True) if answer]
            if answering and answering[0] not in self._endpoints:
                self._endpoints = answering[:1]
                silent, self._cluster = self._cluster, self._session.make_async_client(self._endpoints, is_quiet=True)
                await silent.close()  # This ends its watches, which the page then continues.
            self._in_doubt.clear()

    async def _answers(self, endpoint: str) -> bool:
        """Return whether a member of this cluster answers there."""
        try:
            async with asyncio.timeout(LOOK_SECONDS_MAX):
                answer = await self._client(endpoint).call(method.CLUSTER_MEMBER_LIST, rpc.MemberListRequest())
        except EtcdError, TimeoutError:
            return False
        return answer.header.cluster_id == self._cluster_id

    async def close(self) -> None:
        """Close all connections."""
        for client in (self._cluster, *self._clients.values()):
            await client.close()

    def _route(self, member: rpc.Member) -> MemberRoute:
        addresses = [MemberAddress(endpoint) for endpoint in self._endpoints_of(member)]
        if not addresses:
            raise EtcdError("the member has not started yet", UNAVAILABLE)
        identity = MemberIdentity(cluster_id=self._cluster_id, member_id=member.ID)
        return MemberRoute(identity, addresses, self._send, self._last_used)

    def _endpoints_of(self, member: rpc.Member) -> list[str]:
        given = [endpoint for endpoint, member_id in self._given.items() if member_id == member.ID]
        return [*given, *member.clientURLs]

    def _client(self, endpoint: str) -> AsyncRpcClient:
        if endpoint not in self._clients:
            self._clients[endpoint] = self._session.make_async_client([endpoint], is_quiet=True)
            if self._cluster.has_user:  # Without a quorum, a member that answers still grants no login.
                self._clients[endpoint]._borrow_token(self._cluster)
        return self._clients[endpoint]

    async def _send[Answer: Message](self, address: MemberAddress, target: Method[Answer], request: Message) -> Answer:
        return await self._client(address.url).call(target, request, _timeout_of(target))

    async def _identify(self, endpoint: str) -> None:
        """Note which member answers at a given endpoint, if any does."""
        with suppress(EtcdError, TimeoutError):
            async with asyncio.timeout(LOOK_SECONDS_MAX):
                status = await self._client(endpoint).call(method.MAINTENANCE_STATUS, rpc.StatusRequest())
            self._given[endpoint] = status.header.member_id
