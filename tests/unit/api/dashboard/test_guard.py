"""Requests of other pages, of other programs, and under names that an attacker can choose."""

import pytest

from etcdkit.api.dashboard.guard import HEADER, Guard
from etcdkit.api.ops.host_name import is_loopback, is_safe_host

HOST = "127.0.0.1:2379"
GUARD = Guard("secret", lambda host: is_safe_host(host, frozenset({"etcd.example"})))


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({HEADER: "secret"}, None),
        ({HEADER: "secret", "origin": f"http://{HOST}", "sec-fetch-site": "same-origin"}, None),
        ({}, 403),
        ({HEADER: "1"}, 403),
        ({HEADER: "sécret"}, 403),
        ({HEADER: "secret", "origin": "http://evil.example"}, 403),
        ({HEADER: "secret", "origin": "null"}, 403),
        ({HEADER: "secret", "origin": f"https://{HOST}"}, 403),
        ({HEADER: "secret", "sec-fetch-site": "same-site"}, 403),
    ],
)
def test_only_our_page_is_answered(headers: dict[str, str], status: int | None) -> None:
    refusal = GUARD.check_page({"host": HOST, **headers}, is_secure=False)

    assert (refusal and refusal.status) == status


@pytest.mark.parametrize(
    ("host", "is_known"),
    [
        (HOST, True),
        ("[::1]:2379", True),
        ("localhost:2379", True),
        ("10.0.0.1", True),
        ("etcd.example:2379", True),
        ("evil.example:2379", False),
        ("localhost.evil.example", False),
        ("", False),
    ],
)
def test_a_name_that_anybody_can_own_is_refused(host: str, is_known: bool) -> None:
    refusal = GUARD.check_host({"host": host}, is_secure=False)

    assert (refusal is None) == is_known and (refusal is None or refusal.status == 421)
    assert GUARD.check_host({"host": host}, is_secure=True) is None, "a certificate shows who answers"


def test_addresses_of_this_machine() -> None:
    assert all(map(is_loopback, ("127.0.0.1", "127.8.8.8", "::1", "[::1]", "::ffff:127.0.0.1", "")))
    assert not any(map(is_loopback, ("10.0.0.1", "::ffff:10.0.0.1", "localhost.evil.example")))
