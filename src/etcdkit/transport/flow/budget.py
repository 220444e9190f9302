"""The memory budget of a member, divided into pools, and the accounts that each connection has in them.

    pool        holds                                          when it is short
    calls       unary calls, and data sent without a grant     HTTP/2 windows become narrow
    uploads     large requests, until they are answered        the rest of a request waits at the client
    proposals   writes between admission and result            writes wait before their timeout starts
    responses   unsent responses of up to 2 MiB                reads wait
    lists       larger ones, also while they are built         reads wait
    streams     unsent messages of watches and other streams   streams that are behind wait

A call waits only for a pool below those that it holds, so the pools cannot deadlock. And a flood of one kind does not
stop the others. Raft, peer traffic and the member's own proposals have no account, and never wait.
"""

from __future__ import annotations

from typing import Final

from etcdkit.transport.flow.pool import Account, CallSoon, Pool
from etcdkit.transport.flow.sizes import RESPONSE_BYTES_MAX
from etcdkit.transport.flow.stalls import Stalls

# What each connection may hold of a pool, even if that is full.
MINIMUM_BYTES: Final = 32 * 1024
# More writes in flight add only latency. These are at most 4,096 entries.
PROPOSAL_BYTES_MAX: Final = 8 << 20
# The response to a write cannot wait. Kubernetes' API server has up to 200 writes in flight, and each one that meets a
# conflict returns a value of up to 1.5 MiB. These must pass from a budget of 128 MiB on.
CONFLICT_BYTES: Final = 320 << 20


class Budget:
    """The pools of one member or proxy."""

    def __init__(self, total_bytes: int, call_soon: CallSoon) -> None:
        def make_pool(kind: str, limit_bytes: int, minimum_bytes: int) -> Pool:
            return Pool(kind, limit_bytes, call_soon, minimum_bytes=minimum_bytes, overdraft_bytes=total_bytes)

        part = total_bytes // 16
        self.total_bytes: Final = total_bytes
        self.calls: Final = make_pool("calls", 2 * part, MINIMUM_BYTES)
        self.uploads: Final = make_pool("uploads", 3 * part, MINIMUM_BYTES)
        self.proposals: Final = make_pool("proposals", min(part, PROPOSAL_BYTES_MAX), 0)
        self.responses: Final = make_pool("responses", 2 * part, MINIMUM_BYTES)
        self.responses.overdraft_bytes = max(total_bytes, min(5 * total_bytes // 2, CONFLICT_BYTES))
        self.lists: Final = make_pool("lists", 6 * part, MINIMUM_BYTES)
        self.streams: Final = make_pool("streams", 2 * part, MINIMUM_BYTES)
        # For the recent events of slow watches. They alone must not make the pool tight: those watches need a grant.
        self.backlog_bytes_max: Final = self.streams.limit_bytes // 4
        self.pools: Final = [self.calls, self.uploads, self.proposals, self.responses, self.lists, self.streams]
        self.stalls: Final = Stalls([self.uploads, self.responses, self.lists, self.streams])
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
        self.proposals: Final = Account(budget.proposals, peer)
        self.responses: Final = Account(budget.responses, peer)
        self.lists: Final = Account(budget.lists, peer)
        self.streams: Final = Account(budget.streams, peer)

    def for_response(self, size: int) -> Account:
        return self.responses if size <= RESPONSE_BYTES_MAX else self.lists
