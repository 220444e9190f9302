"""The check of the standby: it must be a member and a learner, and apply what the voters commit.

A learner goes on naming a leader that it has not heard from for days. So only its applied index shows that it follows.
"""

from collections.abc import Iterator
from typing import Final

from etcdkit.admin.doctor import advice
from etcdkit.admin.doctor.facts import ClusterFacts, Finding
from etcdkit.base.ids import format_id
from etcdkit.base.standby import STANDBY_NAME

_ADD: Final = f"member add {STANDBY_NAME} --learner --peer-urls=PEER_URL"
_STEPS: Final = "then stop it, move its data aside, and start it with --initial-cluster-state=existing"


def check_standby(facts: ClusterFacts) -> Iterator[Finding]:
    standby = facts.standby
    if standby is None:
        yield from _check_absence(facts)
    elif not standby.member.isLearner:
        if _has_spare_vote(facts):
            etcdctl = facts.etcdctl(*(each.endpoint for each in facts.voters if each.works and each is not standby))
            command = f"{etcdctl} member remove {format_id(standby.member.ID)} && {etcdctl} {_ADD}  # {_STEPS}"
            text = "The standby is a voter, so the quorum depends on the second site."
            yield Finding(text, advice.after_quorum(facts, command))
    elif standby.follows is False:
        command = f"{advice.reach_peers(facts)}  # on the standby: mend the network; if it is fine, read its log"
        yield Finding("The standby does not follow: it applies nothing that the voters commit.", command)


def find_lag(facts: ClusterFacts) -> int | None:
    """Return how many committed entries the standby has not applied; None if there is none, or that is unknown."""
    standby = facts.standby
    if standby is None or not standby.member.isLearner or standby.applied_index is None or facts.split:
        return None
    if not any(each.status is not None and each.works for each in facts.voters):
        return None
    return max(facts.lag_of(standby), 0)


def _has_spare_vote(facts: ClusterFacts) -> bool:
    """An odd number of voters needs each of them, whatever its name. With a learner, the number is about to change."""
    return len(facts.voters) % 2 == 0 and len(facts.voters) == len(facts.members)


def _check_absence(facts: ClusterFacts) -> Iterator[Finding]:
    """A restore drops all learners, and they go on running with the old data."""
    if any(each.member.isLearner and not each.member.name for each in facts.members):
        return  # It may be the standby, before its first start. That has its own finding.
    command = f"{facts.etcdctl()} {_ADD}  # {_STEPS}"
    if facts.stray_learners:
        text = f"The learner at {', '.join(facts.stray_learners)} is no member, so as a standby it gets no writes."
        yield Finding(text, advice.after_quorum(facts, command))
    elif names := [each.name for each in facts.members if each.metric("etcdkit_standby_listed")]:
        text = f"The standby is no member and gets no writes, but --initial-cluster of {', '.join(names)} lists it."
        yield Finding(text, advice.after_quorum(facts, f"{command}. If it is gone for good, correct that flag"))
