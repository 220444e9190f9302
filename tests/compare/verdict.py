"""Decides whether the candidate is clearly worse than the previous release. No I/O.

In a round, both releases run one scenario at the same time. A round without a difference ends the scenario. After a
difference it is repeated, because elections are random and the machine may be busy.

Rules
  * A wait is longer if it exceeds FACTOR times the previous one plus SLACK_SECONDS, or if only the candidate's never
    ends. It counts if ROUNDS_TO_CONFIRM rounds show it, of at most ROUNDS_MAX.
  * A busy machine explains no harm, such as a lost write. One round is enough, unless the previous release does the
    same harm in any round.
  * A symptom, such as an error that a program got, can depend on luck. It counts if ROUNDS_TO_CONFIRM rounds show it,
    unless the previous release has it in any round.
  * Only a wait can be intended, never a harm.
  * A round that could not run is repeated, and is no tie. Neither is one in which both releases fail to recover.
"""

import math
from collections import Counter
from dataclasses import dataclass, field

NEVER = math.inf
FACTOR = 2
# An election takes up to two seconds, and a split vote repeats it.
SLACK_SECONDS = 3
ROUNDS_TO_CONFIRM = 4
ROUNDS_MAX = 5
FAILED_ROUNDS_MAX = 3

OK, INTENDED, WORSE, NOT_RUN = "ok", "intended", "WORSE", "NOT RUN"


@dataclass
class Outcome:
    """What one release did in one round."""

    waits: dict[str, float] = field(default_factory=dict)  # in seconds
    harms: set[str] = field(default_factory=set)
    expected: set[str] = field(default_factory=set)  # waits that end if the scenario works
    error: str = ""  # why the scenario could not run to its end
    symptoms: set[str] = field(default_factory=set)


@dataclass
class Round:
    previous: Outcome
    candidate: Outcome

    @property
    def is_complete(self):
        return not self.list_errors()

    def list_errors(self):
        previous, candidate = self.previous, self.candidate
        if previous.error or candidate.error:
            return [f"{side}: {outcome.error}" for side, outcome in vars(self).items() if outcome.error]
        if not previous.waits:
            return ["nothing was measured"]
        endless = [name for name in sorted(previous.expected) if previous.waits[name] == candidate.waits[name] == NEVER]
        return [f"{name} fails with both releases" for name in endless]

    def longer_waits(self, allowed=None):
        """`allowed` has, for some waits, a time that is never too long."""
        allowed = allowed or {}
        return {
            name
            for name, seconds in self.previous.waits.items()
            if self.candidate.waits.get(name, NEVER) > max(FACTOR * seconds + SLACK_SECONDS, allowed.get(name, 0))
        }


@dataclass
class Verdict:
    word: str
    findings: list[str] = field(default_factory=list)  # names of waits, harms and symptoms

    @property
    def passes(self):
        return self.word in (OK, INTENDED)


def judge(rounds, intended=None):
    """Return the verdict, or None if it needs another round. `intended` says how long some waits may be."""
    complete = [each for each in rounds if each.is_complete]
    known_harms = {harm for each in rounds for harm in each.previous.harms}
    harms = Counter(harm for each in rounds for harm in each.candidate.harms - known_harms)
    if len(rounds) - len(complete) >= FAILED_ROUNDS_MAX:
        return Verdict(NOT_RUN, sorted(harms))
    if not complete:
        return None
    known_symptoms = {symptom for each in complete for symptom in each.previous.symptoms}
    worse = Counter(name for each in complete for name in each.longer_waits(intended))
    worse.update(symptom for each in complete for symptom in each.candidate.symptoms - known_symptoms)
    rounds_left = ROUNDS_MAX - len(complete)
    suspects = [name for name in worse if worse[name] + rounds_left >= ROUNDS_TO_CONFIRM]
    if not harms and not suspects:
        excused = sorted({name for each in complete for name in each.longer_waits() - each.longer_waits(intended)})
        return Verdict(INTENDED if excused else OK, excused)
    confirmed = [name for name in suspects if worse[name] >= ROUNDS_TO_CONFIRM]
    if confirmed or not rounds_left or ROUNDS_TO_CONFIRM in harms.values():
        return Verdict(WORSE, sorted([*harms, *confirmed]))
    return None
