"""The places where a request can wait. Each is a context in which the requests of a `World` stay there."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager
from types import SimpleNamespace
from unittest.mock import AsyncMock, patch

from etcdkit.base.errors import NotLeader
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.server.membership.peer_requests import PromoterUnknown
from etcdkit.server.membership.v2_agreement import V2Agreement
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.maintenance_rules import Task
from etcdkit.transport.flow.pool import Account


@asynccontextmanager
async def delayed(owner, name, then=None):
    """Delay an async method, which waits for other members in a larger cluster."""
    is_open, method = asyncio.Event(), then or getattr(owner, name)

    async def wait(*arguments):
        await is_open.wait()
        return await method(*arguments)

    with patch.object(owner, name, wait):
        yield
    is_open.set()


@asynccontextmanager
async def full(*pools):
    claims = []
    for pool in pools:
        while pool.open_bytes + pool.excess_bytes > -pool.limit_bytes // 2:
            claims.append(Account(pool, "").take(pool.limit_bytes // 4))
    yield
    for claim in claims:
        claim.release()


@asynccontextmanager
async def upload(world):
    world.may_send.clear()
    yield
    world.may_send.set()


@asynccontextmanager
async def task_start(world):
    is_open, start = asyncio.Event(), world.server.tasks.start_request

    async def wait(work):
        await is_open.wait()
        await work

    with patch.object(world.server.tasks, "start_request", lambda work, refuse: start(wait(work), refuse)):
        yield
    is_open.set()


def admission(world):
    return full(world.server.budget.proposals)


def memory(world):
    budget = world.server.budget
    return full(budget.responses, budget.lists, budget.streams)


@asynccontextmanager
async def read_index(world):
    raft_loop, reads = world.server.raft_loop, world.server.reads
    raft_loop._reads = SimpleNamespace(close_read_round=lambda: None, on_reads_confirmed=reads.on_reads_confirmed)
    yield
    raft_loop._reads = reads
    raft_loop.schedule()


def password_queue(world):
    return world.server.passwords._queue._all.front


def new_hash(world):
    return delayed(world.server.passwords, "hash")


def long_txn_check(world):
    return world.services._api.interceptors._open[b"/etcdserverpb.KV/Txn"].__self__._long_check


@asynccontextmanager
async def schedule(world):
    tasks = world.server.upkeep.maintenance._schedule
    async with AsyncExitStack() as stack:
        for task in (Task.HASH, Task.CLIENT_SNAPSHOT, Task.DEFRAGMENTATION):
            while not tasks.is_full(task):
                await stack.enter_async_context(tasks.admit(task))
        yield


@asynccontextmanager
async def lock_holder(world):
    await world.apply(kinds.PUT, pb.PutRequest(key=b"queue/holder"))
    yield
    await world.apply(kinds.DELETE_RANGE, pb.DeleteRangeRequest(key=b"queue/holder"))


def lease_at_leader(world):
    return delayed(world.server.leases.renewer, "time_to_live")


def leader_transfer(world):
    return delayed(world.server.cluster.reconfiguration, "_prepare_removal")


def learner_check(world):
    return delayed(world.server.cluster.reconfiguration, "_check_learner_is_ready", AsyncMock())


@asynccontextmanager
async def promotion_at_leader(world):
    changes = world.server.cluster.reconfiguration
    changes._check_learner_is_ready = AsyncMock(side_effect=NotLeader)
    async with delayed(changes, "_forward_promotion", AsyncMock(side_effect=PromoterUnknown)):
        yield


@asynccontextmanager
async def v2_agreement(world):
    waiting = []
    with patch.multiple(V2Agreement, is_needed=True, compare=waiting.append):
        yield
    for resume in waiting:
        resume(None)


@asynccontextmanager
async def v2_commit(world):
    keys = world.server.v2_keys
    keys._results.append((lambda result: None, NotLeader()))  # later results wait for the turn of this one
    yield
    keys._respond()
