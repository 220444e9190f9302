"""A read is late after a few of the usual round trips."""

from etcdkit.server.consensus.read_timer import ReadTimer


class Clock:
    """Virtual time with the two methods of an event loop that the timer uses."""

    def __init__(self):
        self.now, self.due = 0.0, None

    def time(self):
        return self.now

    def call_later(self, seconds, callback):
        self.due = self.now + seconds
        return self

    def cancel(self):
        self.due = None

    def wait(self, timer, seconds):
        """Let one read wait; return after how long it would have counted as late."""
        timer.start()
        patience = self.due - self.now
        self.now += seconds
        timer.stop()
        assert self.due is None
        return patience


def test_the_patience_follows_the_round_trip_but_not_one_outage():
    clock = Clock()
    timer = ReadTimer(clock, lambda: None)

    patiences = [clock.wait(timer, 0.010) for _ in range(60)]
    assert patiences[0] < 0.010 and 0.029 < patiences[-1] < 0.031

    clock.wait(timer, 60.0)
    assert clock.wait(timer, 0.010) < 0.050
