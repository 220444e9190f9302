"""Scenarios for growth: does a small request cost more when one dimension of the state is ten times as large?

    fill a tenth -> measure each request -> fill the rest -> measure again

A row is the second CPU time divided by the first: 1 is constant, and 10 is proportional. Authentication is on, and the
requests come from a user with two separate grants, so that they pass all permission checks.
"""

import statistics
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final

from benchmarks.access import Access
from benchmarks.member import Contender, Member, running_member
from benchmarks.process import BenchError
from benchmarks.scenario import CHECK_SECONDS_MAX, Row, Sample, Workbench, asking
from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.request import operation
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.auth_pb2 import Permission
from etcdkit.transport.grpc.blocking import BlockingChannel, BlockingStream
from etcdkit.transport.grpc.client_call import Metadata

FACTOR: Final = 10
# Leaves room for noise, and for the cache misses of a larger state.
RATIO_MAX: Final = 2.0
# Of each request. Their median leaves out the member's periodic work.
REPEATS: Final = 50
SETTLE_SECONDS: Final = 0.001
# After the growth, so that its commit does not count as the cost of the first request.
COMMIT_SECONDS: Final = 1.0
# The operations of a transaction, or the calls in flight, while the state grows.
BATCH: Final = 100
LEASE: Final = 1
SPARE_LEASE: Final = 2
LEASE_SECONDS: Final = 3600
KEY: Final = b"a/key"
QUEUE: Final = b"a/queue/"
QUEUE_END: Final = b"a/queue0"
PASSWORD: Final = b"example"


class Caller:
    """Sets up a member's users, and has the small requests and the ways to grow its state."""

    def __init__(self, channel: BlockingChannel) -> None:
        self._channel = channel
        self._root: Metadata = ()
        for name in (b"root", b"agent", b"other"):
            self._as_root("Auth/UserAdd", [pb.AuthUserAddRequest(name=name, password=PASSWORD)])
            self._as_root("Auth/RoleAdd", [pb.AuthRoleAddRequest(name=name)])
            self._as_root("Auth/UserGrantRole", [pb.AuthUserGrantRoleRequest(user=name, role=name)])
        self._as_root("Auth/RoleGrantPermission", [_grant(b"agent", b"a"), _grant(b"agent", b"c")])
        self._as_root("Auth/AuthEnable", [pb.AuthEnableRequest()])
        self._root, self._agent = self._log_in(b"root"), self._log_in(b"agent")
        self._call("Lease/LeaseGrant", pb.LeaseGrantRequest(ID=LEASE, TTL=LEASE_SECONDS))
        self.put()
        self._watches = channel.stream(_path("Watch/Watch"), self._agent)
        self._renewals = channel.stream(_path("Lease/LeaseKeepAlive"), self._agent)

    def _log_in(self, name: bytes) -> Metadata:
        request = pb.AuthenticateRequest(name=name, password=PASSWORD).SerializeToString()
        answer = self._channel.unary(_path("Auth/Authenticate"), request, CHECK_SECONDS_MAX)
        return ((b"token", pb.AuthenticateResponse.FromString(answer).token),)

    def _call(self, method: str, request: Any) -> None:
        self._channel.unary(_path(method), request.SerializeToString(), CHECK_SECONDS_MAX, self._agent)

    def _as_root(self, method: str, requests: Iterable[Any]) -> None:
        rest = iter(requests)
        while batch := list(islice(rest, BATCH)):
            calls = [self._channel.stream(_path(method), self._root) for _ in batch]
            for call, request in zip(calls, batch, strict=True):
                call.write(request.SerializeToString())
                call.finish_writing()
            for call in calls:
                _read(call)

    def _put_all(self, keys: list[bytes], lease: int = 0) -> None:
        for at in range(0, len(keys), BATCH):
            puts = [operation(pb.PutRequest(key=key, lease=lease)) for key in keys[at : at + BATCH]]
            self._as_root("KV/Txn", [pb.TxnRequest(success=puts)])

    def _ask_watches(self, **fields: Any) -> int:
        self._watches.write(pb.WatchRequest(**fields).SerializeToString())
        response = pb.WatchResponse.FromString(_read(self._watches))
        if response.cancel_reason:
            raise BenchError(f"a watch was refused: {response.cancel_reason!r}")
        return response.watch_id

    # -- dimensions

    def add_lease_keys(self, numbers: range) -> None:
        self._put_all([b"%s/%d" % (b"a" if number % 2 else b"c", number) for number in numbers], LEASE)

    def add_leases(self, numbers: range) -> None:
        self._as_root("Lease/LeaseGrant", (pb.LeaseGrantRequest(TTL=LEASE_SECONDS) for _ in numbers))

    def add_roles(self, numbers: range) -> None:
        names = [b"role%d" % number for number in numbers]
        self._as_root("Auth/RoleAdd", (pb.AuthRoleAddRequest(name=name) for name in names))
        self._as_root("Auth/RoleGrantPermission", (_grant(name, name) for name in names))
        self._as_root("Auth/UserGrantRole", (pb.AuthUserGrantRoleRequest(user=b"agent", role=name) for name in names))

    def add_grants(self, numbers: range) -> None:
        self._as_root("Auth/RoleGrantPermission", (_grant(b"agent", b"g%d" % number) for number in numbers))

    def add_watchers(self, numbers: range) -> None:
        for number in numbers:
            self._ask_watches(create_request=pb.WatchCreateRequest(key=b"c/%d/" % number, range_end=b"c/%d0" % number))

    def add_revisions(self, numbers: range) -> None:
        self._as_root("KV/Put", (pb.PutRequest(key=KEY) for _ in numbers))

    def add_deleted_keys(self, numbers: range) -> None:
        self._put_all([b"%s%d" % (QUEUE, number) for number in numbers])
        self.delete_prefix()

    # -- requests

    def put(self) -> None:
        self._call("KV/Put", pb.PutRequest(key=KEY, lease=LEASE))

    def get(self) -> None:
        self._call("KV/Range", pb.RangeRequest(key=KEY))

    def get_old(self) -> None:
        self._call("KV/Range", pb.RangeRequest(key=KEY, revision=2))

    def txn(self) -> None:
        exists = pb.Compare(key=KEY, target=pb.Compare.VERSION, result=pb.Compare.GREATER, version=0)
        self._call("KV/Txn", pb.TxnRequest(compare=[exists], success=[operation(pb.PutRequest(key=KEY, lease=LEASE))]))

    def delete_and_put(self) -> None:
        self._call("KV/DeleteRange", pb.DeleteRangeRequest(key=KEY))
        self.put()

    def get_first(self) -> None:
        self._call("KV/Put", pb.PutRequest(key=QUEUE + b"last"))
        self._call("KV/Range", pb.RangeRequest(key=QUEUE, range_end=QUEUE_END, limit=1))

    def compare_prefix(self) -> None:
        self._call("KV/Put", pb.PutRequest(key=QUEUE + b"last"))
        self._call("KV/Txn", pb.TxnRequest(compare=[pb.Compare(key=QUEUE, range_end=QUEUE_END, version=0)]))

    def delete_prefix(self) -> None:
        self._call("KV/Put", pb.PutRequest(key=QUEUE + b"last"))
        self._call("KV/DeleteRange", pb.DeleteRangeRequest(key=QUEUE, range_end=QUEUE_END))

    def grant_and_revoke(self) -> None:
        self._call("Lease/LeaseGrant", pb.LeaseGrantRequest(ID=SPARE_LEASE, TTL=LEASE_SECONDS))
        self._call("Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=SPARE_LEASE))

    def keep_alive(self) -> None:
        self._renewals.write(pb.LeaseKeepAliveRequest(ID=LEASE).SerializeToString())
        _read(self._renewals)

    def time_to_live(self) -> None:
        self._call("Lease/LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=LEASE))

    def watch_and_cancel(self) -> None:
        watch_id = self._ask_watches(create_request=pb.WatchCreateRequest(key=b"c/", range_end=b"c0"))
        self._ask_watches(cancel_request=pb.WatchCancelRequest(watch_id=watch_id))

    def watch_progress(self) -> None:
        self._ask_watches(progress_request=pb.WatchProgressRequest())

    def change_other_role(self) -> None:
        self._as_root("Auth/RoleGrantPermission", [_grant(b"other", b"b")])
        self.put()  # pays for what the change has made invalid

    def change_own_role(self) -> None:
        self._as_root("Auth/RoleGrantPermission", [_grant(b"agent", b"a")])
        self.put()


@dataclass(frozen=True, slots=True)
class Growth:
    """One dimension, and the requests that touch it."""

    name: str
    size: int  # after the growth
    grow: Callable[[Caller, range], None]
    requests: tuple[Callable[[Caller], None], ...]
    rounds_max: int = 3

    @property
    def rows(self) -> tuple[Row, ...]:
        return tuple(
            Row(
                name=f"growth-{self.name}-{request.__name__}".replace("_", "-"),
                title=f"{self.size:,} {self.name} against a tenth: {request.__name__}".replace("_", " "),
                unit="times",
                # After a change of a user's own role, all of the user's grants are merged again.
                target=None if request is Caller.change_own_role else RATIO_MAX,
                lower_is_better=True,
                target_is_ours=True,
            )
            for request in self.requests
        )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        size, repeats = bench.count(self.size), bench.count(REPEATS)
        costs_us = []
        with (
            bench.fresh_folder() as folder,
            running_member(contender, folder, Access(flags=("--bcrypt-cost=4",))) as member,
            asking(member) as channel,
        ):
            try:
                caller = Caller(channel)
                for numbers in (range(size // FACTOR), range(size // FACTOR, size)):
                    self.grow(caller, numbers)
                    time.sleep(COMMIT_SECONDS)
                    costs_us.append([_cpu_us(member, caller, request, repeats) for request in self.requests])
            except (EtcdError, TimeoutError) as error:
                raise BenchError(f"a request failed: {error!r}") from error
        return {
            row.name: Sample(value=large / small, server_cpu_us=large)
            for row, small, large in zip(self.rows, *costs_us, strict=True)
        }


def _cpu_us(member: Member, caller: Caller, request: Callable[[Caller], None], repeats: int) -> float:
    costs = []
    for _ in range(repeats):
        before = member.cpu_seconds()
        request(caller)
        # The kernel may count a running thread's time only when that thread sleeps.
        time.sleep(SETTLE_SECONDS)
        costs.append(member.cpu_seconds() - before)
    return max(statistics.median(costs) * 1e6, 1.0)


def _path(method: str) -> bytes:
    return f"/etcdserverpb.{method}".encode()


def _grant(role: bytes, folder: bytes) -> pb.AuthRoleGrantPermissionRequest:
    permission = Permission(permType=Permission.READWRITE, key=folder + b"/", range_end=folder + b"0")
    return pb.AuthRoleGrantPermissionRequest(name=role, perm=permission)


def _read(stream: BlockingStream) -> bytes:
    message = stream.read(CHECK_SECONDS_MAX)
    if message is None:
        raise BenchError("a call ended without a response")
    return message


_KV: Final = (Caller.put, Caller.get, Caller.txn, Caller.delete_and_put)
_LEASE: Final = (Caller.keep_alive, Caller.time_to_live, Caller.grant_and_revoke)
_AUTH: Final = (Caller.keep_alive, Caller.watch_and_cancel, Caller.change_other_role, Caller.change_own_role)
_PREFIX: Final = (Caller.get_first, Caller.compare_prefix, Caller.delete_prefix)

GROWTH: Final = (
    Growth("lease_keys", 30_000, Caller.add_lease_keys, (*_KV, *_LEASE, Caller.change_other_role)),
    Growth("leases", 10_000, Caller.add_leases, (Caller.put, *_LEASE)),
    Growth("roles", 1_000, Caller.add_roles, (*_KV, *_AUTH)),
    Growth("grants", 1_000, Caller.add_grants, (*_KV, *_AUTH)),
    Growth("watchers", 5_000, Caller.add_watchers, (Caller.put, Caller.watch_and_cancel, Caller.watch_progress)),
    Growth("revisions", 10_000, Caller.add_revisions, (*_KV, Caller.get_old)),
    Growth("deleted_keys", 50_000, Caller.add_deleted_keys, (Caller.put, Caller.get, *_PREFIX)),
)
