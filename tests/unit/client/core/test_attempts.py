"""What is retried, how often, and after which pause."""

import pytest

from etcdkit.base import errors as etcd
from etcdkit.base.errors import EtcdError
from etcdkit.client.core.attempts import KEEP_ALIVE, READ, RETRIED, WATCH, WRITE, Attempts, reconnect_seconds
from etcdkit.client.core.failure import Failure, timeout_error
from etcdkit.transport.grpc.client_call import never_sent

LOST = EtcdError("transport is closing", etcd.UNAVAILABLE)
UNSENT = EtcdError("there is no connection available", etcd.UNAVAILABLE)
LEARNER = etcd.NotSupportedForLearner(code=etcd.FAILED_PRECONDITION)
ENDLESS = None


def budget(use, endpoints=3, deadline=5, can_log_in=True, **more):
    return Attempts(use, endpoints, deadline, can_log_in=can_log_in, **more)


def count(attempts, error):
    return next((n for n in range(1, 200) if isinstance(attempts.after(error, 0), EtcdError)), ENDLESS)


@pytest.mark.parametrize(
    ("error", "settings", "counts"),
    [
        (UNSENT, {}, [100, 100, ENDLESS, ENDLESS]),
        (never_sent(), {}, [ENDLESS] * 4),
        (never_sent(), {"deadline": 0, "limit": 3}, [3, 3, ENDLESS, 1]),
        (LOST, {}, [1, 100, ENDLESS, ENDLESS]),
        (LOST, {"limit": 3}, [1, 3, ENDLESS, ENDLESS]),
        (etcd.NoLeader(), {}, [1, 100, ENDLESS, ENDLESS]),
        (EtcdError("reset", etcd.INTERNAL), {}, [1, 1, ENDLESS, ENDLESS]),
        (timeout_error(), {}, [1, 100, ENDLESS, ENDLESS]),
        (timeout_error(), {"deadline": 0}, [1, 1, ENDLESS, 1]),
        (EtcdError("context canceled", etcd.CANCELED), {}, [1, 100, ENDLESS, ENDLESS]),
        (LEARNER, {}, [100, 100, ENDLESS, ENDLESS]),
        (LEARNER, {"endpoints": 1}, [1, 1, 1, 1]),
        (etcd.InvalidAuthToken(), {"limit": 1}, [3, 3, 3, 3]),
        (etcd.InvalidAuthToken(), {"can_log_in": False}, [1, 1, 1, 1]),
        (etcd.AuthOldRevision(), {"can_log_in": False}, [100, 100, 3, 3]),
        (etcd.RequestTooManyRequests(), {}, [100, 100, 1, ENDLESS]),
        (etcd.RequestTooManyRequests(), {"deadline": 0.9}, [1, 1, 1, ENDLESS]),
        (etcd.PermissionDenied(), {}, [1, 1, 1, 1]),
        (etcd.NoSpace(), {}, [1, 1, 1, ENDLESS]),
    ],
    ids=str,
)
def test_the_number_of_attempts(error, settings, counts):
    assert [count(budget(use, **settings), error) for use in (WRITE, READ, WATCH, KEEP_ALIVE)] == counts


def test_each_kind_has_a_rule():
    assert set(RETRIED) == set(Failure)


@pytest.mark.parametrize(
    ("use", "error", "pauses"),
    [
        (READ, LOST, [0, 0.025, 0, 0.025]),  # a quorum is tried first
        (WATCH, LOST, [0.1, 0.1]),
        (KEEP_ALIVE, LOST, [0.5, 0.5]),
        (KEEP_ALIVE, timeout_error(), [0, 0]),
    ],
)
def test_pauses(use, error, pauses):
    attempts = budget(use)
    assert [attempts.after(error, 0) for _ in pauses] == pauses


def test_reconnecting_gets_rarer_up_to_a_limit():
    assert [reconnect_seconds(rounds) for rounds in (0, 1, 10_000)] == [1, 1.6, 2]


@pytest.mark.parametrize(("first", "is_unsent"), [(LEARNER, True), (etcd.UserEmpty(), True), (LOST, False)])
def test_one_attempt_with_an_unknown_outcome_counts_for_all(first, is_unsent):
    attempts = budget(READ)
    attempts.after(first, 0)
    attempts.after(UNSENT, 0)
    assert attempts.is_unsent is is_unsent


def test_a_write_waits_for_a_leader_until_just_before_its_deadline():
    attempts, now, retries = budget(WRITE, deadline=30), 0, 0
    attempts.require_leader()
    while not isinstance(outcome := attempts.after(etcd.NoLeader(), now), EtcdError):
        now += outcome
        retries += 1
    assert 29.6 < now < 29.95 and 100 < retries < 400
    assert (outcome.code, outcome.reason, attempts.is_unsent) == (etcd.DEADLINE_EXCEEDED, etcd.NoLeader.text, True)


def test_a_read_only_transaction_goes_on_without_a_leader():
    attempts = budget(WRITE)
    attempts.require_leader(is_read_only=True)
    assert attempts.after(etcd.NoLeader(), 0) == 0 and not attempts.needs_leader


def test_waiting_for_a_rate_limit_does_not_use_up_the_timeout():
    attempts, limited = budget(WRITE, deadline=5), etcd.RequestTooManyRequests()
    attempts.wait_for_limits(60, 0)
    assert attempts.is_expected(limited, 59) and attempts.after(limited, 59) == 0.1 and attempts.deadline == 64.1
    assert not attempts.is_expected(limited, 64) and attempts.after(limited, 64) is limited
