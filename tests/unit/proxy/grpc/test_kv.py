"""Reads and writes of clients, with a cache and a namespace between them and the member."""

import asyncio
import time
from collections.abc import Callable, Coroutine
from dataclasses import replace

import pytest
from google.protobuf.message import Message

from etcdkit.base.errors import INTERNAL
from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.base.loop.allowance import SHARE_SECONDS
from etcdkit.client.rpc import request as build
from etcdkit.client.rpc.method import KV_COMPACT, KV_DELETE_RANGE, KV_PUT, KV_RANGE, KV_TXN
from etcdkit.pb import kv_pb2 as kv
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.forwarding import Forwarding
from etcdkit.proxy.grpc.kv import KvProxy
from etcdkit.proxy.grpc.memory_plan import ProxyPlan
from etcdkit.proxy.grpc.namespace import Namespace
from etcdkit.proxy.grpc.range_cache import RangeCache
from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.http2.server import UnaryMethod
from tests.support.compat.encodings import field
from tests.support.patience import until
from tests.support.transport.by_hand import MIB, fill, in_use
from tests.unit.proxy.grpc.proxied_call import ProxiedCall, ask
from tests.unit.proxy.grpc.scripted_member import LIMITS, ScriptedMember, open_members, scripted_member

Ask = Callable[[bytes, Message], Coroutine[None, None, bytes]]
READ = build.range_request(b"a", serializable=True)


def play(scenario: Callable[[ScriptedMember, Ask], Coroutine[None, None, None]], namespace: bytes = b"") -> None:
    async def run() -> None:
        async with scripted_member() as member, open_members(member.address) as (members, tasks):
            forwarding = Forwarding(members, tasks)
            proxy = KvProxy(forwarding, Namespace(namespace), RangeCache(lambda: 0.0))
            methods: dict[bytes, UnaryMethod] = {
                KV_RANGE.path: forwarding.answering(proxy.range),
                KV_PUT.path: forwarding.answering(proxy.put),
                KV_DELETE_RANGE.path: forwarding.answering(proxy.delete_range),
                KV_TXN.path: forwarding.answering(proxy.txn),
                KV_COMPACT.path: forwarding.answering(proxy.compact),
            }

            async def ask_proxy(path: bytes, request: Message) -> bytes:
                return await ask(methods[path], ProxiedCall(path, request.SerializeToString()))

            await scenario(member, ask_proxy)

    asyncio.run(run())


def test_reads_that_wait_for_a_member_hold_no_memory():
    async def scenario():
        held = []
        async with scripted_member() as member, open_members(member.address) as (members, tasks):
            forwarding, budget = (
                Forwarding(members, tasks),
                Budget(MemoryPlan(128 * MIB), asyncio.get_running_loop().call_soon),
            )
            method = forwarding.answering(KvProxy(forwarding, Namespace(b""), RangeCache(lambda: 0.0)).range)
            member.answers[KV_RANGE.path] = lambda message: held.append(bool(in_use(budget))) or b"small"
            request = build.range_request(b"a", prefix=True).SerializeToString()
            calls = [ProxiedCall(KV_RANGE.path, request) for _ in range(200)]
            for call in calls:
                call.accounts = budget.common
            await asyncio.gather(*[ask(method, call) for call in calls])

        assert held == [False] * 200

    asyncio.run(scenario())


def test_the_plan_of_a_proxy_fits_into_its_limit():
    plan = ProxyPlan(128 * MIB, limit_bytes=512 * MIB)

    assert sum(plan.pool_bytes.values()) == plan.budget_bytes
    assert sum(plan.parts.values()) <= plan.limit_bytes


def test_slow_clients_delay_only_lists_that_are_large(http2):
    sizes = [3 * MIB, 3 * MIB + 1]  # the list grows while it waits

    async def scenario():
        limits = replace(LIMITS, answer_bytes_max=4 * MIB)
        async with scripted_member() as member, open_members(member.address, limits=limits) as (members, tasks):
            forwarding, budget = (
                Forwarding(members, tasks),
                Budget(MemoryPlan(64 * MIB), asyncio.get_running_loop().call_soon),
            )
            method = forwarding.answering(KvProxy(forwarding, Namespace(b""), RangeCache(lambda: 0.0)).range)
            member.answers[KV_RANGE.path] = lambda message: bytes(sizes.pop(0) if b"large" in message else 10)

            async def list_size(prefix):
                call = ProxiedCall(KV_RANGE.path, build.range_request(prefix, prefix=True).SerializeToString())
                call.accounts = budget.common
                return len(await ask(method, call))

            release = fill(budget, "lists")
            large = asyncio.ensure_future(list_size(b"large"))
            await until(lambda: budget.lists.waiting_count)

            assert await list_size(b"small") == 10 and not large.done()
            release()
            assert await large == 3 * MIB + 1 and not in_use(budget)

    asyncio.run(scenario())


def test_only_a_serializable_read_is_answered_from_the_cache() -> None:
    async def scenario(member: ScriptedMember, ask: Ask) -> None:
        for serializable, calls in ((False, 1), (False, 2), (True, 2), (True, 2)):
            await ask(KV_RANGE.path, build.range_request(b"a", serializable=serializable))
            assert len(member.calls) == calls

    play(scenario)


@pytest.mark.parametrize(
    ("path", "request_"),
    [
        (KV_PUT.path, build.put_request(b"a")),
        (KV_DELETE_RANGE.path, build.delete_request(b"", from_key=True)),
        (KV_TXN.path, build.txn_request([], [], [build.txn_request([], [build.put_request(b"a")])])),
        (KV_TXN.path, build.txn_request([], [build.delete_request(b"a")])),
        (KV_TXN.path, rpc.TxnRequest(success=[{}] * 300)),  # too many to look at
        (KV_COMPACT.path, rpc.CompactionRequest(revision=1)),
    ],
)
def test_a_write_is_seen_by_the_next_read(path: bytes, request_: Message) -> None:
    async def scenario(member: ScriptedMember, ask: Ask) -> None:
        await ask(KV_RANGE.path, READ)
        await ask(path, request_)
        await ask(KV_RANGE.path, READ)
        assert [path for path, _, _ in member.calls].count(KV_RANGE.path) == 2

    play(scenario)


def test_a_namespace_is_not_seen() -> None:
    async def scenario(member: ScriptedMember, ask: Ask) -> None:
        answer = rpc.RangeResponse(kvs=[kv.KeyValue(key=b"p/a")])
        member.answers[KV_RANGE.path] = lambda _: answer.SerializeToString()
        assert rpc.RangeResponse.FromString(await ask(KV_RANGE.path, READ)).kvs[0].key == b"a"
        await ask(KV_PUT.path, build.put_request(b"a"))
        await ask(KV_DELETE_RANGE.path, build.delete_request(b"a"))
        await ask(KV_TXN.path, build.txn_request([], [build.put_request(b"a")]))
        messages = [message for _, message, _ in member.calls]
        assert all(b"p/a" in message for message in messages)

    play(scenario, b"p/")


def test_nested_transactions_are_unpacked_one_at_a_time():
    events = []

    class SlowNamespace(Namespace):
        def add_to_txn_steps(self, message):
            events.append("begin")
            for _ in range(3):
                time.sleep(2 * SHARE_SECONDS)  # so each step ends its turn
                yield
            events.append("end")

    async def run():
        async with scripted_member() as member, open_members(member.address) as (members, tasks):
            forwarding = Forwarding(members, tasks)
            txn = forwarding.answering(KvProxy(forwarding, SlowNamespace(b""), RangeCache(lambda: 0.0)).txn)
            await asyncio.gather(*(ask(txn, ProxiedCall(KV_TXN.path, field(2, field(4, b"")))) for _ in range(3)))

    asyncio.run(run())

    assert events == ["begin", "end"] * 3


@pytest.mark.parametrize(
    ("path", "handler", "wrap"),
    [
        (KV_RANGE.path, "range", lambda keys: keys),
        (KV_DELETE_RANGE.path, "delete_range", lambda keys: keys),
        (KV_TXN.path, "txn", lambda keys: field(2, field(3, keys))),
        (KV_TXN.path, "txn", lambda keys: field(2, field(4, field(3, field(3, keys))))),
    ],
    ids=["range", "deletion", "transaction", "nested transaction"],
)
def test_an_empty_range_end_reaches_no_member(path, handler, wrap):
    async def run():
        async with scripted_member() as member, open_members(member.address) as (members, tasks):
            forwarding = Forwarding(members, tasks)
            proxy = KvProxy(forwarding, Namespace(b""), RangeCache(lambda: 0.0))
            call = ProxiedCall(path, wrap(field(1, b"a") + field(2, b"")))
            await ask(forwarding.answering(getattr(proxy, handler)), call)
            assert [message for _, message, _ in member.calls] == [wrap(field(1, b"a"))]

    asyncio.run(run())


def test_garbage_is_refused() -> None:
    async def run() -> None:
        async with open_members("127.0.0.1:1") as (members, tasks):
            forwarding = Forwarding(members, tasks)
            proxy = KvProxy(forwarding, Namespace(b""), RangeCache(lambda: 0.0))
            call = ProxiedCall(KV_PUT.path, b"\xff")
            forwarding.answering(proxy.put).handler(call)
            await until(lambda: call.status)
            assert call.status is not None and call.status[0] == INTERNAL

    asyncio.run(run())
