"""The quorum in plain words: how the cluster is, and what a change of its members would mean.

3 voters, all answer     Healthy: tolerates 1 failure
3 voters, 2 answer       Degraded: m3 does not answer; tolerates 0 more failures
3 voters, 1 cut off      Degraded: m3 has no leader; tolerates 0 more failures
3 voters, 1 answers      No quorum: ...
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from etcdkit.base.display.quorum_advice import CHOOSE_CLUSTER, OTHER_CLUSTER_IDS, RECOVER_QUORUM

GOOD: Final = "good"
WARN: Final = "warn"
BAD: Final = "bad"
REGAIN_QUORUM: Final = f"Start the missing members. {RECOVER_QUORUM}"


class Voice(NamedTuple):
    """A member, as far as the quorum is concerned."""

    name: str
    votes: bool
    answers: bool
    is_unknown: bool = False  # only other members answer at its addresses
    is_cut_off: bool = False  # it answers, but has no leader, although others have one


class Verdict(NamedTuple):
    tone: str
    text: str


def spare(voters: int, answering: int) -> int:
    """Return how many more members may fail; negative if the cluster has no quorum."""
    return answering - (voters // 2 + 1)


def has_quorum(members: Sequence[Voice]) -> bool:
    """Return whether enough voters answer to elect a leader."""
    voters = [member for member in members if member.votes]
    return spare(len(voters), sum(member.answers for member in voters)) >= 0


def judge(
    members: Sequence[Voice],
    *,
    has_leader: bool,
    alarms: Sequence[str] = (),
    has_committed: bool = False,
    split: str = "",
    differing: Sequence[str] = (),
) -> Verdict:
    """Return the sentence with which the page begins. `split` says why the endpoints are separate clusters."""
    if split:
        return Verdict(BAD, f"Split brain: {split}")
    voters, working = _count(members)
    silent = [member.name for member in members if not member.answers]
    left = spare(voters, working)
    unknown = [member.name for member in members if member.is_unknown]
    if unknown or (has_committed and silent and left < 0):
        text = f"Health unknown: the cluster has a quorum, but {_list(silent or unknown)} cannot be reached from here"
        if unknown:
            text = f"Health unknown: other members answer in place of {_list(unknown)}"
        if alarms:
            return Verdict(BAD, f"{text}. Alarm: {_list(alarms)}")
        return Verdict(WARN, text) if has_leader else Verdict(BAD, f"{text}. No leader is known")
    if not has_quorum(members):
        return Verdict(BAD, f"No quorum: {_list(silent)} {_does(silent)} not answer. Nothing can be written.")
    if not has_leader or left < 0:
        return Verdict(BAD, "No leader. Nothing can be written until the members have elected one.")
    if "CORRUPT" in alarms:
        return Verdict(
            BAD, "The members' data differ (alarm CORRUPT). Repair the member that raised it, and clear the alarm."
        )
    if "NOSPACE" in alarms:
        return Verdict(BAD, "The space quota is used up (alarm NOSPACE). Only reads and deletions work.")
    if differing:
        text = f"The data of {_list(differing[1:])} differs from that of {differing[0]}. Run etcdctl doctor."
        return Verdict(BAD, text)
    troubles = [f"{_list(silent)} {_does(silent)} not answer"] if silent else []
    troubles += [f"{member.name} has no leader" for member in members if member.is_cut_off]
    if troubles:
        return Verdict(WARN, f"Degraded: {'; '.join(troubles)}; {_tolerance(left, is_further=True)}")
    if voters == 1:
        return Verdict(GOOD, f"Healthy: single voter, {_tolerance(left)}")
    return Verdict(GOOD if left else WARN, f"Healthy: {_tolerance(left)}")


def next_step(members: Sequence[Voice], *, has_committed: bool, split: str) -> str:
    """Return what to do about a split brain or a lost quorum; otherwise nothing."""
    if split.endswith(OTHER_CLUSTER_IDS):
        return CHOOSE_CLUSTER
    if split:
        return "Stop the clients. Then run `etcdctl doctor` with the same endpoints, and follow its advice."
    return "" if has_committed or has_quorum(members) else REGAIN_QUORUM


def after_removal(members: Sequence[Voice], removed: Voice) -> Verdict:
    """Return what the cluster is like without a member."""
    rest = [member for member in members if member is not removed]
    if not removed.votes:
        return Verdict(GOOD, "It does not vote, so the quorum stays as it is.")
    if not any(member.votes for member in rest):
        return Verdict(BAD, "It is the only member that votes. It cannot be removed.")
    return _after(rest)


def after_promotion(members: Sequence[Voice], promoted: Voice) -> Verdict:
    """Return what the cluster is like when a learner votes."""
    return _after([member._replace(votes=True) if member is promoted else member for member in members])


def after_addition(members: Sequence[Voice]) -> Verdict:
    """Return what the cluster is like with a new voter, which does not run yet."""
    verdict = _after([*members, Voice("", votes=True, answers=False)])
    return verdict._replace(text=f"Until the new member runs: {verdict.text}")


def _after(members: Sequence[Voice]) -> Verdict:
    voters, working = _count(members)
    left = spare(voters, working)
    vote = f"{voters} members vote" if voters != 1 else "one member votes"
    if left < 0:
        missing = f"{working} of them work" if working != 1 else "only one of them works"
        return Verdict(BAD, f"{vote}, but {missing}: the cluster loses its quorum, and nothing can be written.")
    return Verdict(GOOD if left else WARN, f"{vote}. The cluster {_tolerance(left)}.")


def _count(members: Sequence[Voice]) -> tuple[int, int]:
    """Return the number of voters, and of those that work."""
    voters = [member for member in members if member.votes]
    return len(voters), sum(member.answers and not member.is_cut_off for member in voters)


def _tolerance(count: int, *, is_further: bool = False) -> str:
    failures = "failure" if count == 1 else "failures"
    return f"tolerates {count} more {failures}" if is_further else f"tolerates {count} {failures}"


def _list(names: Sequence[str]) -> str:
    return names[0] if len(names) == 1 else f"{', '.join(names[:-1])} and {names[-1]}"


def _does(names: Sequence[str]) -> str:
    return "does" if len(names) == 1 else "do"
