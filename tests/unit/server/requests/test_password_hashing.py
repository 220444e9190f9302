"""Hashes of passwords, at the lowest cost."""

import asyncio
import threading
from collections.abc import Awaitable, Callable
from types import SimpleNamespace
from typing import Any

import pytest

from etcdkit.base.errors import UNAVAILABLE, Canceled, RequestTooManyRequests
from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.base.log import silent_logger
from etcdkit.server.requests import password_hashing as module
from etcdkit.server.requests import password_queue
from etcdkit.server.requests.password_hashing import PasswordHasher, PasswordTooLong
from etcdkit.transport.flow.reserve import Reserve
from tests.support.transport.by_hand import ByHand


def run(work: Callable[[PasswordHasher], Awaitable[Any]], cost: int = 4, reserve: Reserve | None = None) -> Any:
    async def scenario() -> Any:
        passwords = PasswordHasher(cost, silent_logger(), reserve or Reserve(MemoryPlan(64 << 20)))
        try:
            return await work(passwords)
        finally:
            passwords.close()

    return asyncio.run(scenario())


def test_a_hash_is_go_s_and_fits_its_password_only() -> None:
    async def work(passwords: PasswordHasher) -> None:
        known = await passwords.hash(b"secret")
        assert known.startswith(b"$2a$04$") and len(known) == 60
        assert await passwords.matches(b"secret", known)
        assert not await passwords.matches(b"Secret", known)
        assert await passwords.hash(b"secret") != known, "each has its own salt"

    run(work)


def test_long_passwords() -> None:
    async def work(passwords: PasswordHasher) -> None:
        known = await passwords.hash(b"x" * 72)
        assert await passwords.matches(b"x" * 72 + b"beyond", known)
        with pytest.raises(PasswordTooLong, match="exceeds 72 bytes"):
            await passwords.hash(b"x" * 73)

    run(work)


@pytest.mark.parametrize("known", [b"", b"noise", b"$2a$04$short"])
def test_what_is_no_hash_fits_nothing(known: bytes) -> None:
    assert run(lambda passwords: passwords.matches(b"", known)) is False


def test_bytes_of_any_kind() -> None:
    async def work(passwords: PasswordHasher) -> None:
        for password in (b"", b"a\0b", b"\xff\xfe"):
            assert await passwords.matches(password, await passwords.hash(password))

    run(work)


def test_a_cost_that_is_none_is_the_default() -> None:
    async def work(passwords: PasswordHasher) -> bytes:
        return await passwords.hash(b"secret")

    for cost in (3, 32):
        assert run(work, cost).startswith(b"$2a$10$")


@pytest.mark.parametrize("cost", [b"31", b"031", b"+31"])
def test_a_hash_that_takes_days_fits_nothing(cost: bytes) -> None:
    """It can be stored while authentication is off. A comparison that began would not end with the test."""
    known = b"$2a$" + cost + b"$" + b"a" * 53

    assert run(lambda passwords: passwords.matches(b"secret", known)) is False


def test_closing_waits_for_no_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    has_begun, is_released = threading.Event(), threading.Event()

    def hash_slowly(password: bytes, cost: int) -> bytes:
        has_begun.set()
        is_released.wait()
        return b"hash"

    monkeypatch.setattr(module, "_hash", hash_slowly)

    async def scenario() -> None:
        passwords = PasswordHasher(4, silent_logger(), Reserve(MemoryPlan(64 << 20)))
        hashing = asyncio.ensure_future(passwords.hash(b"secret"))
        await asyncio.to_thread(has_begun.wait)
        passwords.close()
        is_released.set()
        assert await hashing == b"hash"

    asyncio.run(scenario())


def test_equal_logins_share_a_comparison_only_while_it_runs(monkeypatch):
    compared = []
    compare = module._matches

    def record(password, known):
        compared.append(password)
        return compare(password, known)

    monkeypatch.setattr(module, "_matches", record)

    async def work(passwords):
        known, other = await passwords.hash(b"right"), await passwords.hash(b"other")
        logins = [(b"right", known), (b"wrong", known), (b"right", other)] * 500
        assert await asyncio.gather(*(passwords.matches(*login) for login in logins)) == [True, False, False] * 500
        assert len(compared) == 3

        assert await passwords.matches(b"right", known)
        assert len(compared) == 4

    run(work)


def test_a_cancelled_login_does_not_cancel_an_equal_one():
    async def work(passwords):
        known = await passwords.hash(b"right")
        first, second = (asyncio.create_task(passwords.matches(b"right", known)) for _ in range(2))
        await asyncio.sleep(0)
        first.cancel()
        assert await second

    run(work)


KNOWN = b"$2a$04$" + b"a" * 53


@pytest.fixture
def compared(monkeypatch):
    """The passwords in the order of their comparisons. Only b"0" is right."""
    passwords = []
    monkeypatch.setattr(module, "THREADS", 1)
    monkeypatch.setattr(module, "_matches", lambda password, known: passwords.append(password) or password == b"0")
    return passwords


def log_in(passwords, number, peer):
    return passwords.matches(b"%d" % number, KNOWN, SimpleNamespace(peer=peer, closed=False))


@pytest.mark.parametrize("connections", [1, 10, 1000])
def test_a_burst_of_logins_waits(compared, connections):
    results = run(lambda passwords: asyncio.gather(*(log_in(passwords, n, f"{n % connections}") for n in range(1000))))

    assert results == [True] + [False] * 999


def test_a_flood_of_logins_hardly_delays_another_connection(compared):
    run(lambda passwords: asyncio.gather(*(log_in(passwords, n, "flood" if n < 500 else "other") for n in range(501))))

    assert compared.index(b"500") == password_queue.STARTED_PER_CONNECTION_MAX


def test_logins_of_a_client_that_left_are_dropped(compared):
    async def work(passwords):
        caller = SimpleNamespace(peer="gone", closed=False)
        logins = asyncio.gather(
            *(passwords.matches(b"%d" % n, KNOWN, caller) for n in range(100)), return_exceptions=True
        )
        await asyncio.sleep(0)
        caller.closed = True
        return await logins

    assert run(work)[-1] == Canceled()
    assert len(compared) == password_queue.STARTED_PER_CONNECTION_MAX


def test_fewer_logins_wait_while_a_burst_uses_their_memory(compared, monkeypatch):
    monkeypatch.setattr(password_queue, "WAITING_LOGIN_BYTES", 80 * password_queue.REQUEST_BYTES)
    budget = ByHand(64 << 20, 256 << 20).budget

    async def is_any_refused(passwords):
        results = await asyncio.gather(*(log_in(passwords, n, "flood") for n in range(30)), return_exceptions=True)
        return any(isinstance(result, RequestTooManyRequests) for result in results)

    burst = budget.common.responses
    burst.add(170 << 20)
    assert run(is_any_refused, reserve=budget.reserve)
    burst.add(-20 << 20)
    assert not run(is_any_refused, reserve=budget.reserve) and not budget.reserve.login_bytes


def test_a_full_queue_refuses_only_the_flood_and_lets_it_retry(compared, monkeypatch):
    monkeypatch.setattr(password_queue, "WAITING_LOGIN_BYTES", 20 * password_queue.REQUEST_BYTES)

    async def work(passwords):
        flood = [log_in(passwords, number, "flood") for number in (*range(50), 0)]
        *_, wrong, right, other = await asyncio.gather(*flood, log_in(passwords, 0, "other"), return_exceptions=True)
        for refusal in (wrong, right):  # alike, or a guess would cost nothing
            assert isinstance(refusal, RequestTooManyRequests) and refusal.code == UNAVAILABLE
        assert other is True
        assert await log_in(passwords, 0, "flood")

    run(work)
