"""When a token is dropped."""

import pytest

from etcdkit.client.core.failure import Failure
from etcdkit.client.core.token import Token


@pytest.mark.parametrize(
    ("used", "kind", "silent_seconds", "left"),
    [
        (b"t", Failure.STALE_TOKEN, 0, None),
        (b"t", Failure.AUTH_CHANGED, 0, None),
        (b"older", Failure.STALE_TOKEN, 0, b"t"),
        (b"t", Failure.TIMED_OUT, 9, b"t"),
        (b"t", Failure.TIMED_OUT, 11, None),
        (b"t", Failure.UNAVAILABLE, 11, b"t"),
    ],
)
def test_failures(used, kind, silent_seconds, left):
    token = Token(b"t", 0)
    token.note_answer(100)
    token.note_failure(used, kind, 100 + silent_seconds)
    assert token.token == left


@pytest.mark.parametrize(
    ("before", "after_outage", "is_only", "now", "left"),
    [
        (b"t", True, False, 0, None),
        (b"t", False, True, 9, b"t"),
        (b"t", False, True, 11, None),
        (b"t", False, False, 11, b"t"),
        (b"", True, True, 11, b""),
    ],
)
def test_new_connections(before, after_outage, is_only, now, left):
    token = Token(before, 0)
    token.note_connected(before, now, after_outage=after_outage, is_only=is_only)
    assert token.token == left


def test_a_token_without_a_user_is_kept():
    token = Token(b"t", 0, can_log_in=False)
    token.note_failure(b"t", Failure.STALE_TOKEN, 0)
    assert token.token == b"t"
