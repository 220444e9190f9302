"""Counts errors, elections and outages for each step of the soak, and compares them with the step's bound."""

import time
from collections import Counter
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from etcdkit.base.errors import EtcdError

# An outage is a time in which no client succeeds with one of these.
SERVICES = ("put", "read", "keep-alive", "watch event")


@dataclass(frozen=True)
class Bound:
    outage_seconds: float
    elections: int  # by how much the term may rise; a leader transfer counts, too
    allows_errors: bool = True


# etcdctl gives up after 5 s.
NO_FAULT = Bound(outage_seconds=5, elections=0, allows_errors=False)


@dataclass
class Step:
    name: str
    bound: Bound
    began_at: float
    first_term: int
    elections: int = 0
    errors: Counter = field(default_factory=Counter)  # by operation and kind
    outages: Counter = field(default_factory=Counter)  # the longest of each service, in seconds

    def find_violations(self):
        if self.errors and not self.bound.allows_errors:
            yield f"errors without a fault: {dict(self.errors)}"
        if self.elections > self.bound.elections:
            yield f"{self.elections} elections, above {self.bound.elections}"
        for service, seconds in self.outages.items():
            if seconds > self.bound.outage_seconds:
                yield f"no {service} for {seconds:.1f} s, above {self.bound.outage_seconds} s"


class Availability:
    def __init__(self, term, clock=time.monotonic):
        self._clock = clock
        self._steps = [Step("start", NO_FAULT, clock(), term)]
        self._served_at = dict.fromkeys(SERVICES, clock())

    def begin(self, name, bound, term):
        self.end(term)
        self._steps.append(Step(name, bound, self._clock(), term))

    def extend_bound(self, seconds):
        """Allow the current step a longer outage, for a fault whose duration is known only afterwards."""
        step = self._steps[-1]
        step.bound = replace(step.bound, outage_seconds=step.bound.outage_seconds + seconds)

    def end(self, term):
        step = self._steps[-1]
        step.elections = term - step.first_term
        for service in SERVICES:
            self._note_outage(service)

    def succeed(self, operation):
        if operation in SERVICES:
            self._note_outage(operation)
            self._served_at[operation] = self._clock()

    def skip_idle_time(self):
        """Clients that send nothing have no outage."""
        for service in SERVICES:
            self.succeed(service)

    def has_served_since(self, moment):
        return min(self._served_at.values()) > moment

    def _note_outage(self, service):
        outages = self._steps[-1].outages
        outages[service] = max(outages[service], self._clock() - self._served_at[service])

    def fail(self, operation, error, began_at):
        """If the call ran during a fault, the error belongs to that step, even if it arrives later."""
        for step in reversed(self._steps):
            if step.bound.allows_errors or step.began_at <= began_at:
                break
        step.errors[f"{operation}: {str(error)[:60] or type(error).__name__}"] += 1

    @contextmanager
    def counting(self, operation, errors=EtcdError):
        began_at = self._clock()
        try:
            yield
        except errors as error:
            self.fail(operation, error, began_at)
            raise
        self.succeed(operation)

    def find_violations(self):
        start = self._steps[0].began_at
        return [
            f"{step.name} at {(step.began_at - start) / 60:.1f} min: {violation}"
            for step in self._steps
            for violation in step.find_violations()
        ]

    def report(self):
        """Return a table with the worst run of each step, and all its errors."""
        lines = [f"{'longest outage in s':30}" + "".join(f"{title:>12}" for title in (*SERVICES, "elections", "runs"))]
        for name in sorted({step.name for step in self._steps}):
            runs = [step for step in self._steps if step.name == name]
            outages = "".join(f"{max(step.outages[service] for step in runs):12.1f}" for service in SERVICES)
            lines.append(f"{name:30}{outages}{max(step.elections for step in runs):12}{len(runs):12}")
            errors = sum((step.errors for step in runs), Counter())
            lines += [f"{count:8} x {kind}" for kind, count in errors.most_common()]
        return "\n".join(lines)
