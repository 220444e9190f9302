"""Hashes of passwords, at the lowest cost."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from etcdkit.base.errors import RequestTooManyRequests
from etcdkit.base.log import silent_logger
from etcdkit.server.requests import password_hashing as module
from etcdkit.server.requests.password_hashing import PasswordHasher, PasswordTooLong


def run(work: Callable[[PasswordHasher], Awaitable[Any]], cost: int = 4) -> Any:
    async def scenario() -> Any:
        passwords = PasswordHasher(cost, silent_logger())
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
        passwords = PasswordHasher(4, silent_logger())
        hashing = asyncio.ensure_future(passwords.hash(b"secret"))
        await asyncio.to_thread(has_begun.wait)
        passwords.close()
        is_released.set()
        assert await hashing == b"hash"

    asyncio.run(scenario())


def test_only_so_many_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "WAITING_MAX", 3)

    async def work(passwords: PasswordHasher) -> list[Any]:
        return await asyncio.gather(*(passwords.hash(b"x") for _ in range(5)), return_exceptions=True)

    results = run(work)
    assert [type(result) for result in results[3:]] == [RequestTooManyRequests] * 2
    assert all(isinstance(result, bytes) for result in results[:3])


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


def test_a_full_queue_refuses_right_and_wrong_guesses_alike():
    async def work(passwords):
        known = await passwords.hash(b"0")
        guesses = [b"%d" % number for number in range(module.WAITING_MAX)] + [b"0", b"wrong"]
        return await asyncio.gather(*(passwords.matches(guess, known) for guess in guesses), return_exceptions=True)

    *served, right, wrong = run(work)

    assert served == [True] + [False] * (module.WAITING_MAX - 1)
    assert isinstance(right, RequestTooManyRequests) and isinstance(wrong, RequestTooManyRequests)
