"""What may be sent again, and when."""

from __future__ import annotations

import pytest

from etcdkit.base import errors as etcd
from etcdkit.base.errors import INVALID_ARGUMENT, UNAVAILABLE, EtcdError, InvalidAuthToken, PermissionDenied
from etcdkit.client.rpc import errors, retry

LOST = EtcdError("transport is closing", UNAVAILABLE)


def test_only_reads_are_repeated_after_a_lost_connection() -> None:
    assert retry.may_retry(LOST, repeatable=True, attempts=1)
    assert not retry.may_retry(LOST, repeatable=False, attempts=1)


def test_a_write_that_never_left_is_repeated() -> None:
    assert retry.may_retry(EtcdError(retry.NEVER_SENT_TEXTS[0], UNAVAILABLE), repeatable=False, attempts=1)


def test_answers_are_final_and_attempts_end() -> None:
    assert not retry.may_retry(EtcdError("no", INVALID_ARGUMENT), repeatable=True, attempts=1)
    assert not retry.may_retry(LOST, repeatable=True, attempts=retry.ATTEMPTS_MAX)


def test_a_quorum_is_tried_before_the_first_pause() -> None:
    pauses = [retry.pause_seconds(attempts=n, endpoints=3, chance=0.5) for n in (1, 2, 3, 4)]
    assert pauses == [0.0, retry.PAUSE_SECONDS, 0.0, retry.PAUSE_SECONDS]


def test_reconnecting_gets_rarer_up_to_a_limit() -> None:
    assert retry.reconnect_seconds(0) < retry.reconnect_seconds(1) < retry.reconnect_seconds(5)
    assert retry.reconnect_seconds(10_000) == retry.RECONNECT_SECONDS_MAX


def test_a_keep_alive_goes_on_with_other_members_and_tokens() -> None:
    assert retry.may_renew_again(LOST, failures=1000)
    assert retry.may_renew_again(InvalidAuthToken(), failures=1)
    assert not retry.may_renew_again(InvalidAuthToken(), failures=retry.TOKENS_MAX)
    assert not retry.may_renew_again(PermissionDenied(), failures=1)


@pytest.mark.parametrize(
    ("error", "going_on"),
    [
        (LOST, "read watch keep-alive"),
        (etcd.NoLeader(), "read watch keep-alive"),
        (EtcdError("server closed the stream without sending trailers", etcd.INTERNAL), "read watch keep-alive"),
        (EtcdError("stream terminated by RST_STREAM with error code: 2", etcd.INTERNAL), "watch keep-alive"),
        (EtcdError("context canceled", etcd.CANCELED), "read keep-alive"),
        (errors.closed_error(), ""),
        (etcd.NotSupportedForLearner(), "write read watch keep-alive"),
        (etcd.NotSupportedForLearner(code=etcd.FAILED_PRECONDITION), "write read watch keep-alive"),
        (etcd.AuthOldRevision(), "write read watch keep-alive"),
        (etcd.RequestTooManyRequests(), "write read keep-alive"),
        (etcd.AuthFailed(), ""),
        (PermissionDenied(), ""),
    ],
    ids=str,
)
def test_the_table(error: EtcdError, going_on: str) -> None:
    found = {
        "write": retry.may_retry(error, repeatable=False, attempts=1, endpoints=3, seconds_left=5),
        "read": retry.may_retry(error, repeatable=True, attempts=1, endpoints=3, seconds_left=5),
        "watch": retry.may_resume(error, failures=1, endpoints=3),
        "keep-alive": retry.may_renew_again(error, failures=1, endpoints=3),
    }
    assert [kind for kind, goes_on in found.items() if goes_on] == going_on.split()


def test_a_learner_alone_refuses_for_good() -> None:
    refusal = etcd.NotSupportedForLearner(code=etcd.FAILED_PRECONDITION)
    assert not retry.may_retry(refusal, repeatable=True, attempts=1, endpoints=1)
    assert not retry.may_resume(refusal, failures=0, endpoints=1)
    assert not retry.may_renew_again(refusal, failures=0, endpoints=1)
