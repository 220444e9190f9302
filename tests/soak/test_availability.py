"""The soak notices errors, elections and outages, and blames the right step."""

import pytest

from etcdkit.base.errors import Timeout
from tests.soak.availability import NO_FAULT, SERVICES, Availability, Bound

FAULT = Bound(outage_seconds=10, elections=2)


class Run:
    def __init__(self):
        self.now = 0
        self.availability = Availability(1, lambda: self.now)

    def serve(self, seconds, without=""):
        for _ in range(seconds):
            self.now += 1
            for service in set(SERVICES) - {without}:
                self.availability.succeed(service)

    def end(self, term=1):
        self.availability.end(term)
        return self.availability.find_violations()


@pytest.mark.parametrize("service", SERVICES)
@pytest.mark.parametrize("bound", [NO_FAULT, FAULT])
def test_an_outage_counts_above_its_bound_even_if_it_never_ends(service, bound):
    for seconds in range(15):
        run = Run()
        run.availability.begin("step", bound, 1)
        run.serve(seconds, without=service)
        assert len(run.end()) == (seconds > bound.outage_seconds)


@pytest.mark.parametrize("bound", [NO_FAULT, FAULT])
def test_elections_count_above_their_bound(bound):
    for elections in range(5):
        run = Run()
        run.availability.begin("step", bound, 1)
        run.availability.begin("next", NO_FAULT, 1 + elections)
        assert len(run.end(1 + elections)) == (elections > bound.elections)


def test_only_a_call_that_ran_during_a_fault_may_fail():
    run = Run()
    with pytest.raises(Timeout), run.availability.counting("put"):
        for name, bound in ("restart", FAULT), ("compact", NO_FAULT):
            run.serve(6)
            run.availability.begin(name, bound, 1)
        raise Timeout
    assert not run.end()
    assert "1 x put: etcdserver: request timed out" in run.availability.report()

    with pytest.raises(Timeout), run.availability.counting("read"):
        raise Timeout
    assert run.end() == ["compact at 0.2 min: errors without a fault: {'read: etcdserver: request timed out': 1}"]


def test_idle_time_is_no_outage():
    run = Run()
    for run.now in range(60):
        run.availability.skip_idle_time()
    assert not run.end()


def test_an_extended_bound_holds_only_for_its_step():
    now = 0
    availability = Availability(term=1, clock=lambda: now)
    availability.extend_bound(3)
    now = 8
    availability.skip_idle_time()
    availability.begin("next", NO_FAULT, term=1)
    now = 16
    availability.succeed("put")

    assert availability.find_violations() == ["next at 0.1 min: no put for 8.0 s, above 5 s"]
