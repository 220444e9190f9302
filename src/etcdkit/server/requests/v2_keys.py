"""Serves the keys of v2 clients: reads this member's v2 store, proposes writes, and wakes clients that wait.

    get, watch  ->  this member's v2 store, which may be stale (etcd's v2 reads are not linearizable)
    propose     ->  a v2 Request in the log, as members of 3.4 and 3.5 write it  ->  its result
    events      ->  clients that wait are woken after the turn that applied the events; then these are durable
    SYNC        ->  proposed by the leader every 500 ms if any key can expire: all members remove the expired keys

Nothing is proposed while a member of etcd 3.6 or later is known: see membership.newer_members. After a downgrade, the
members must agree about the v2 index first: see membership.v2_agreement.

The space quota does not cover the v2 store, which is in memory, and completely in every `.snap`. So it has its own
limit: above it, each member refuses writes of its own clients.

Upstream: server/etcdserver/v2_server.go, server.go (sync).
"""

import asyncio
import logging
from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.base.errors import NoSpace, RequestTooLarge, Stopped
from etcdkit.base.log import log_warn
from etcdkit.base.loop.isolation import report_failure
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.membership.newer_members import ASK_POLL_SECONDS, ASK_SECONDS_MAX, NewerMembers, V2Unsupported
from etcdkit.server.membership.v2_agreement import V2Agreement
from etcdkit.server.requests.recheck import Recheck, find_refusal
from etcdkit.server.requests.responses import IsWanted, always_wanted, settle
from etcdkit.server.requests.service import Service
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.v2store import V2Error, V2Event, V2Store, V2Watcher
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.transport.flow.sizes import RESPONSE_BYTES_MAX

# Upstream's SyncTicker.
SYNC_SECONDS: Final = 0.5
# About 400,000 small keys. Their `.snap` has half this size; Go members read at most 512 MiB.
TREE_BYTES_MAX: Final = 128 * 1024 * 1024
# etcd has no limit, and a tree of more than 5,000 levels stops its members: they cannot read their own snapshots.
PATH_DEPTH_MAX: Final = 100


class V2Keys:
    """The operations of a member that the v2 API uses."""

    def __init__(
        self,
        *,
        loop: asyncio.AbstractEventLoop,
        service: Service,
        raft: RaftNode,
        v2store: V2Store,
        get_term: Callable[[], int],
        wall_ns: Callable[[], int],
        may_update_directories: Callable[[], bool],
        newer: NewerMembers,
        agreement: V2Agreement,
        log: logging.Logger,
        tree_bytes_max: int = TREE_BYTES_MAX,
    ) -> None:
        self._loop = loop
        self._service = service
        self._raft = raft
        self._v2store = v2store
        self._get_term = get_term
        self.wall_ns = wall_ns
        self.may_update_directories = may_update_directories
        self._newer = newer
        self.agreement = agreement
        self._log = log
        self._is_expiry_stopped = False
        self._tree_bytes_max = tree_bytes_max
        self._results: list[tuple[Callable[[Result], None], Result]] = []  # for clients, to deliver in the next turn

    @property
    def raft_index(self) -> int:
        return self._raft.committed_index

    @property
    def raft_term(self) -> int:
        return self._get_term()

    def get(self, path: str, *, recursive: bool) -> V2Event:
        """Return the node at `path` of the store. Raise V2Error, EtcdError."""
        self._check_serving()
        self._v2store.now_ns = self.wall_ns()
        return self._v2store.get(path, recursive=recursive)

    def find_large_listing(self, path: str, *, recursive: bool) -> int:
        """Return about how many bytes a get needs, if that is more than one response may take at once; otherwise 0."""
        if self._v2store.size_bytes <= RESPONSE_BYTES_MAX:
            return 0
        try:
            size = self._v2store.measure_listing(path, recursive=recursive)
        except V2Error:  # the get reports it
            return 0
        return size if size > RESPONSE_BYTES_MAX else 0

    def watch(self, path: str, *, is_recursive: bool, is_stream: bool, since_index: int) -> V2Watcher:
        """Start a watcher; `forget` ends it. Raise V2Error, EtcdError."""
        self._check_serving()
        return self._v2store.watch(path, is_recursive=is_recursive, is_stream=is_stream, since_index=since_index)

    def forget(self, watcher: V2Watcher) -> None:
        """End a watcher whose client has disconnected."""
        self._v2store.watchers.remove(watcher)

    def propose(
        self,
        request: RequestV2,
        respond: Callable[[Result], None],
        is_wanted: IsWanted = always_wanted,
        *,
        recheck: Recheck,
    ) -> None:
        """Propose a request. `respond` gets a V2Answer, or an EtcdError, in a later turn.

        Raise NoSpace, RequestTooLarge.
        """
        if request.path.count("/") > PATH_DEPTH_MAX:
            raise RequestTooLarge
        if _may_grow(request) and self._v2store.size_bytes >= self._tree_bytes_max:
            raise NoSpace
        if request.prev_exist and not request.value and self.may_update_directories():
            request.time_ns = self.wall_ns()
        if request.method == "QGET":
            respond = partial(_respond_if_permitted, respond, recheck)
        self._propose_if_safe(request, partial(self._respond_later, respond), is_wanted, recheck, ASK_SECONDS_MAX)

    def _propose_if_safe(
        self,
        request: RequestV2,
        on_result: Callable[[Result], None],
        is_wanted: IsWanted,
        recheck: Recheck,
        seconds: float,
    ) -> None:
        """Propose a request that stops no member. Wait up to `seconds` for the versions of the members."""
        if seconds > 0 and self._newer.is_asking:
            left = seconds - ASK_POLL_SECONDS
            self._loop.call_later(ASK_POLL_SECONDS, self._propose_if_safe, request, on_result, is_wanted, recheck, left)
            return
        try:
            self._newer.check_v2()
        except V2Unsupported as error:
            on_result(error)
            return
        refusal = find_refusal(recheck)
        if refusal is not None:
            on_result(refusal)
        elif self.agreement.is_needed:
            self.agreement.compare(
                lambda error: (
                    on_result(error) if error else self._propose_if_safe(request, on_result, is_wanted, recheck, 0)
                )
            )
        else:
            self._service.propose_v2(request, on_result, is_wanted, recheck)

    async def call(self, request: RequestV2, recheck: Recheck) -> Answer:
        """Propose a request and return its V2Answer. Raise EtcdError."""
        future: asyncio.Future[Answer] = self._loop.create_future()
        self.propose(request, partial(settle, future), lambda: not future.done(), recheck=recheck)
        return await future

    def _respond_later(self, respond: Callable[[Result], None], result: Result) -> None:
        """Keep a result for the next turn: there, an exception affects only one client and does not stop the member."""
        if not self._results:
            self._loop.call_soon(self._respond)
        self._results.append((respond, result))

    def _respond(self) -> None:
        results, self._results = self._results, []
        for respond, result in results:
            try:
                respond(result)
            except Exception as error:
                report_failure("a response of the v2 API", error)

    def wake_watchers(self) -> None:
        """Wake the clients that wait for events of this turn."""
        for watcher in self._v2store.watchers.take_woken():
            try:
                watcher.wake()
            except Exception as error:
                report_failure("a response of the v2 API", error)

    def propose_sync(self) -> None:
        """Let all members remove expired keys, if this one leads. Called every SYNC_SECONDS."""
        if not self._raft.is_leader or not self._v2store.has_ttl_keys() or self._newer.is_asking:
            return
        try:
            self._newer.check_v2()
        except V2Unsupported as error:
            if not self._is_expiry_stopped:
                log_warn(self._log, "v2 keys do not expire", error=error.text)
            self._is_expiry_stopped = True
        else:
            self._is_expiry_stopped = False
            self._service.propose_v2_sync(self.wall_ns())

    def _check_serving(self) -> None:
        """Raise Stopped after a failure, because memory may be ahead of the disk."""
        if self._service.is_stopped:
            raise Stopped


def _respond_if_permitted(respond: Callable[[Result], None], recheck: Recheck, result: Result) -> None:
    """A quorum read gets its data when it is applied, and apply knows no v2 users."""
    respond(find_refusal(recheck) or result)


def _may_grow(request: RequestV2) -> bool:
    return request.method in ("PUT", "POST") and not request.refresh
