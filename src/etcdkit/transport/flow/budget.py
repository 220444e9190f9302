"""The memory budget of a member, divided into pools, and the accounts that each connection has in them.

    pool        holds                                          when it is short
    calls       unary calls, and data sent without a grant     HTTP/2 windows become narrow
    uploads     large requests, until they are answered        the rest of a request waits at the client
    anonymous   the same, if they have no valid user           the same
    proposals   writes between admission and result            writes wait before their timeout starts
    responses   unsent responses of up to 2 MiB                reads wait
    lists       larger ones, also while they are built         reads wait
    streams     unsent messages of watches and other streams   streams that are behind wait

A call waits only for a pool below those that it holds, so the pools cannot deadlock. And a flood of one kind does not
stop the others. Raft, peer traffic and the member's own proposals have no account, and never wait.

The pools that slow clients can fill borrow from the reserve. The sizes come from base/host/memory_plan.py.

A unary gRPC call costs 2 KiB of `calls`. A request above 16 KiB claims three times its size as an upload, once 16 KiB
have arrived; while `calls` is short, so does one above 256 bytes. It waits until its client's deadline, even without a
quorum. While the v2 API accepts writes, all its requests use `uploads`, also those without a user.
"""

from collections.abc import Callable, Iterable
from typing import Final

from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.transport.flow.pool import Account, CallSoon, Pool
from etcdkit.transport.flow.reserve import Reserve
from etcdkit.transport.flow.sizes import RESPONSE_BYTES_MAX
from etcdkit.transport.flow.stalls import Stalls

# What each connection may hold of a pool, even if that is full.
MINIMUM_BYTES: Final = 32 * 1024

type Headers = Iterable[tuple[bytes, bytes]]


def _needs_no_user(headers: Headers) -> bool:
    return False


def _serves_no_v2() -> bool:
    return True


class Budget:
    """The pools of one member or proxy."""

    def __init__(self, plan: MemoryPlan, call_soon: CallSoon) -> None:
        shares, reserve = plan.pool_bytes, Reserve(plan)

        def make_pool(kind: str, minimum_bytes: int, borrows: bool) -> Pool:
            return Pool(kind, shares[kind], reserve, call_soon, minimum_bytes=minimum_bytes, borrows=borrows)

        self.total_bytes: Final = plan.budget_bytes
        self.reserve: Final = reserve
        self.calls: Final = make_pool("calls", MINIMUM_BYTES, borrows=False)
        self.uploads: Final = make_pool("uploads", MINIMUM_BYTES, borrows=True)
        self.anonymous: Final = make_pool("anonymous", MINIMUM_BYTES, borrows=False)
        self.proposals: Final = make_pool("proposals", 0, borrows=False)
        self.responses: Final = make_pool("responses", MINIMUM_BYTES, borrows=True)
        self.lists: Final = make_pool("lists", MINIMUM_BYTES, borrows=True)
        self.streams: Final = make_pool("streams", MINIMUM_BYTES, borrows=True)
        self.backlog_bytes_max: Final = plan.watch_backlog_bytes
        self.pools: Final = [
            self.calls,
            self.uploads,
            self.anonymous,
            self.proposals,
            self.responses,
            self.lists,
            self.streams,
        ]
        self.stalls: Final = Stalls([self.uploads, self.anonymous, self.responses, self.lists, self.streams])
        # Whether authentication is on, and a request has no valid token. This only chooses its pool.
        self.lacks_token: Callable[[Headers], bool] = _needs_no_user
        self.is_v2_closed: Callable[[], bool] = _serves_no_v2
        # For calls whose connection is not known.
        self.common: Final = Accounts(self, "")

    def open_accounts(self, peer: str) -> Accounts:
        return Accounts(self, peer)

    def rank_clients(self) -> list[tuple[str, int]]:
        """Return each address with the bytes of all its connections, the largest first; none unless a pool is tight."""
        if not any(pool.is_tight for pool in self.pools):
            return []
        by_address: dict[str, int] = {}
        for pool in self.pools:
            for account in pool.accounts:
                if account.peer:
                    address = account.peer.rpartition(":")[0].strip("[]") or "unix"
                    by_address[address] = by_address.get(address, 0) + account.used_bytes
        return sorted(by_address.items(), key=lambda item: -item[1])


class Accounts:
    """The accounts of one connection. They need no closing: a pool knows only those that hold or want bytes."""

    def __init__(self, budget: Budget, peer: str) -> None:
        self.calls: Final = Account(budget.calls, peer)
        self.uploads: Final = Account(budget.uploads, peer)
        self.anonymous: Final = Account(budget.anonymous, peer)
        self.proposals: Final = Account(budget.proposals, peer)
        self.responses: Final = Account(budget.responses, peer)
        self.lists: Final = Account(budget.lists, peer)
        self.streams: Final = Account(budget.streams, peer)

    def set_prompt(self, is_prompt: bool) -> None:
        for account in (self.uploads, self.responses, self.lists, self.streams):
            account.is_prompt = is_prompt

    def for_response(self, size: int) -> Account:
        return self.responses if size <= RESPONSE_BYTES_MAX else self.lists
