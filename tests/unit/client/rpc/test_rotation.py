"""Turns of endpoints."""

from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.client.rpc.health import Health
from etcdkit.client.rpc.rotation import AVOID_SECONDS_FIRST, AVOID_SECONDS_MAX, Rotation


def test_endpoints_take_turns() -> None:
    rotation = Rotation(3)
    assert [rotation.next(1.0) for _ in range(4)] == [0, 1, 2, 0]


def test_one_that_failed_waits_longer_each_time() -> None:
    rotation = Rotation(3)
    rotation.note_failure(1, 0.0)
    assert [rotation.next(AVOID_SECONDS_FIRST - 0.1) for _ in range(4)] == [0, 2, 0, 2]
    assert 1 in [rotation.next(AVOID_SECONDS_FIRST) for _ in range(3)]
    rotation.note_failure(1, 0.0)
    assert 1 not in [rotation.next(AVOID_SECONDS_FIRST) for _ in range(3)]
    for _ in range(100):
        rotation.note_failure(1, 0.0)
    assert 1 in [rotation.next(AVOID_SECONDS_MAX) for _ in range(3)]


def test_success_forgets_failures() -> None:
    rotation = Rotation(2)
    rotation.note_failure(0, 0.0)
    rotation.note_success(0)
    assert {rotation.next(0.0), rotation.next(0.0)} == {0, 1}


def test_if_all_failed_the_earliest_is_next() -> None:
    rotation = Rotation(2)
    rotation.note_failure(0, 5.0)
    rotation.note_failure(1, 1.0)
    assert rotation.next(2.0) == 1


def test_a_rolling_restart_does_not_make_the_last_member_preferred():
    rotation = Rotation(3)
    for _ in range(10):
        rotation.note_failure(0, 1.0)
        rotation.note_failure(1, 10.0)
    rotation.note_failure(2, 20.0)
    assert rotation.order(2, 21.0) == [0, 1, 2]


def test_a_failure_that_many_threads_see_counts_once():
    setbacks = {}
    for _ in range(8):
        Rotation(3, setbacks).note_failure(0, 0.0)
    assert Rotation(3, setbacks).next(AVOID_SECONDS_FIRST - 0.1) == 1
    assert Rotation(3, setbacks).next(AVOID_SECONDS_FIRST) == 0


def test_a_call_that_is_cancelled_at_once_changes_no_turn():
    rotation = Rotation(3)
    rotation.note_cancelled(0, 1.0, 1.001)
    assert rotation.order(0, 2.0) == [0, 1, 2]


def test_cancelled_calls_do_not_make_a_member_preferred_that_has_failed_or_was_silent_for_longer():
    rotation = Rotation(3)
    rotation.note_failure(0, 0.0)
    rotation.note_cancelled(1, 0.0, 0.5)
    for _ in range(100):
        rotation.note_cancelled(2, 1.0, 1.1)
    assert rotation.order(0, 2.0) == [2, 1, 0]
    assert rotation.order(0, 2.0 + AVOID_SECONDS_FIRST) == [0, 1, 2]


def test_a_caller_that_always_cancels_returns_to_a_member_that_has_failed_earlier():
    rotation = Rotation(2)
    rotation.note_failure(1, 0.0)
    for began_at in (0.0, 1.0, 2.0):
        assert rotation.next(began_at) == 0
        rotation.note_cancelled(0, began_at, began_at + 0.4)
    assert rotation.next(3.0) == 1


def test_a_long_call_is_no_silence_if_the_member_has_answered_others(monkeypatch):
    monkeypatch.setattr("etcdkit.client.rpc.health.monotonic", lambda: 60.0)
    health = Health([Endpoint("127.0.0.1:1"), Endpoint("127.0.0.1:2")])
    health.note_success(0)
    health.note_cancelled(0, began_at=0.0)
    assert health.order(0) == [0, 1]


def test_a_member_that_stays_silent_is_avoided_twice_as_long_each_time():
    rotation, tried_at = Rotation(3), []
    for now in range(210):
        if rotation.order(0, now)[0] == 0:
            tried_at.append(now)
            rotation.note_cancelled(0, now - 0.1, now)
    assert tried_at == [0, 5, 15, 35, 75, 135, 195]
    rotation.note_success(0)
    assert rotation.order(0, 210)[0] == 0
