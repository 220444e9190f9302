"""Calls to members, some of which are gone."""

import asyncio

import pytest

from etcdkit.base.errors import RESOURCE_EXHAUSTED, UNAVAILABLE, EtcdError
from etcdkit.client.rpc.method import KV_PUT, KV_RANGE
from tests.support.harness import free_port
from tests.support.patience import until
from tests.unit.proxy.grpc.scripted_member import LIMITS, open_members, scripted_member


def test_members_take_turns_and_a_dead_one_is_left_out() -> None:
    async def run() -> None:
        async with scripted_member() as one, scripted_member() as other:
            async with open_members(one.address, f"127.0.0.1:{free_port()}", other.address) as (members, _):
                for _ in range(8):
                    await members.unary(KV_PUT.path, b"")
                assert abs(len(one.calls) - len(other.calls)) <= 2
                assert len(one.calls) + len(other.calls) == 8

    asyncio.run(run())


@pytest.mark.slow
def test_a_member_that_comes_back_is_used_again() -> None:
    async def run() -> None:
        port = free_port()
        async with scripted_member() as one, open_members(one.address, f"127.0.0.1:{port}") as (members, _):
            for _ in range(2):
                await members.unary(KV_PUT.path, b"")
            async with scripted_member(port=port) as other:
                while not other.calls:
                    await members.unary(KV_PUT.path, b"")

    asyncio.run(run())


@pytest.mark.parametrize(("is_repeatable", "calls"), [(True, 2), (False, 1)])
def test_only_what_is_repeatable_is_sent_to_a_second_member(is_repeatable: bool, calls: int) -> None:
    def fail(_: bytes) -> bytes:
        raise EtcdError("gone", UNAVAILABLE)

    async def run() -> None:
        async with scripted_member() as one, scripted_member() as other:
            one.answers[KV_RANGE.path] = other.answers[KV_RANGE.path] = fail
            async with open_members(one.address, other.address) as (members, _):
                with pytest.raises(EtcdError, match="gone"):
                    await members.unary(KV_RANGE.path, b"", is_repeatable=is_repeatable)
            assert len(one.calls) + len(other.calls) >= calls
            assert is_repeatable or len(one.calls) + len(other.calls) == 1

    asyncio.run(run())


def test_sizes_are_limited() -> None:
    async def run() -> None:
        async with scripted_member() as member, open_members(member.address) as (members, _):
            member.answers[KV_RANGE.path] = lambda _: bytes(LIMITS.answer_bytes_max + 1)
            for message, text in (
                (bytes(LIMITS.request_bytes_max + 1), "trying to send message larger than max (1001 vs. 1000)"),
                (b"", "grpc: received message larger than max (1001 vs. 1000)"),
            ):
                with pytest.raises(EtcdError) as caught:
                    await members.unary(KV_RANGE.path, message)
                assert (caught.value.code, caught.value.text) == (RESOURCE_EXHAUSTED, text)

    asyncio.run(run())


def test_endpoints_may_change() -> None:
    async def run() -> None:
        async with scripted_member() as one, scripted_member() as other, open_members(one.address) as (members, _):
            members.set_endpoints([other.address])
            await members.unary(KV_PUT.path, b"")
            await until(lambda: other.calls)
            assert (members.endpoints, one.calls) == ([other.address], [])
            members.set_endpoints([])
            with pytest.raises(EtcdError, match="there is no address available"):
                await members.unary(KV_PUT.path, b"")

    asyncio.run(run())
