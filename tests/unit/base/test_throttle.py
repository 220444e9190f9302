"""The limit on repeated messages."""

from etcdkit.base.throttle import Throttle


def test_an_interval_begins_with_each_allowed_message():
    throttle = Throttle(10)

    assert [now for now in (0, 9, 10, 25, 34, 35) if throttle.allow(now)] == [0, 10, 25, 35]


def test_a_new_message_begins_a_new_interval_only_for_its_key():
    throttle = Throttle(10)
    assert throttle.allow(0, "a") and throttle.allow(0, "b") and throttle.allow(5, "a", is_new=True)

    assert (throttle.allow(10, "a"), throttle.allow(10, "b")) == (False, True)
