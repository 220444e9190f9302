"""Chooses the state that a rescue begins with.

    if some states lose nothing, with the log after them  the one that gets furthest; then one without a doubt; then
                                                          the newest
    otherwise                                             the one that promises the most

That state must also beat the newest one in a dry run, if a suspect may end its replay, or if it is only the previous
commit of the same damaged store. The newest state does not compete if no entries can be applied to it.

If the log reaches back to the first start, it is the judge of a state without checksums of its own. If their records
differ as after damage, the log alone is used.

A promise is an upper bound: it counts refused requests, and entries that a gap keeps from being applied. So it favours
older states. A dry run is exact, but copies the whole database.
"""

import tempfile
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from etcdkit.server.repair.database_state import DatabaseState
from etcdkit.server.repair.findings import DifferingDatabase, DivergedDatabase
from etcdkit.server.repair.log_comparison import compare_with_log
from etcdkit.server.repair.log_remains import LogRemains
from etcdkit.server.repair.log_replay import changes_database
from etcdkit.server.repair.member_remains import CandidateState, MemberRemains, make_empty_candidate
from etcdkit.server.repair.rebuild import GUARDS, rebuild
from etcdkit.server.repair.trust import Level
from etcdkit.storage.schema import buckets


class _Rank(NamedTuple):
    """The result of a dry run. More is better, and the first difference decides. Losses count as negative."""

    revisions: int  # less the lost records
    last_entry: int  # what a late entry wrote is more likely still current than an old record
    low_levels: list[int]  # how much is at each level below UNCHECKED, from the lowest
    gaps_in_other_buckets: int
    buckets_without_checksums: int


def choose(member: MemberRemains, scratch: Path, *, apply_uncertain: bool) -> CandidateState:
    beginning = make_empty_candidate("the beginning of the log")
    if not member.is_from_nothing:
        return _choose_by_signs(member, member.candidates, scratch, apply_uncertain)
    best = _choose_by_signs(member, [*member.candidates, beginning], scratch, apply_uncertain)
    log = member.log
    judged = member.candidates[0] if best is beginning and member.candidates else best
    # A suspect is in the report already, or has made the log the better choice.
    if not judged.state.checksums.are_late or judged.trust.suspects or log.reaches_from(0) < log.last_index:
        return best
    comparison = compare_with_log(judged.state, log, scratch)
    if comparison is None:
        return best
    if comparison.first_difference is not None:
        name, revision = judged.state.name, comparison.first_difference
        if comparison.has_diverged and best is not beginning:
            return replace(best, difference=DivergedDatabase(name, revision))
        return replace(beginning, difference=DifferingDatabase(name, revision))
    return replace(best, is_confirmed=True) if best.state.is_whole else beginning


def _choose_by_signs(
    member: MemberRemains, candidates: list[CandidateState], scratch: Path, apply_uncertain: bool
) -> CandidateState:
    log = member.log
    if not candidates:
        return make_empty_candidate("the log alone")
    index = max(each.state.index for each in candidates)
    revision = max(each.state.revision for each in candidates)
    complete = [
        each
        for each in candidates
        if each.state.is_whole and log.reaches_from(each.state.index) >= index and _promise(each.state, log) >= revision
    ]
    newest = candidates[0]
    if complete:
        best = max(
            complete, key=lambda each: (log.reaches_from(each.state.index), not each.is_doubtful, each.state.index)
        )
        may_fall_short = best.trust.may_mislead_replay
    else:
        best = max(candidates, key=lambda each: _promise(each.state, log))
        may_fall_short = best.state.name == newest.state.name
    if may_fall_short and best is not newest and not newest.state.lacks(*GUARDS):
        return max(newest, best, key=lambda each: _try_out(member, each, scratch, apply_uncertain))
    return best


def _promise(state: DatabaseState, log: LogRemains) -> int:
    """Return how many revisions a state and the entries after it give at most."""
    count = max(1, state.revision) - (state.missing_records or 0)
    return count if state.lacks(*GUARDS) else count + sum(map(changes_database, log.run_after(state.index)))


def _try_out(member: MemberRemains, candidate: CandidateState, scratch: Path, apply_uncertain: bool) -> _Rank:
    with tempfile.TemporaryDirectory(dir=scratch) as folder:
        result = rebuild(member, candidate, Path(folder), apply_uncertain=apply_uncertain)
    state = candidate.state
    return _Rank(
        revisions=result.revision - result.lost_records,
        last_entry=result.index,
        low_levels=[-candidate.trust.count(level, result.key_gaps) for level in Level if level < Level.UNCHECKED],
        gaps_in_other_buckets=-sum(gap.bucket != buckets.KEY for gap in state.gaps),
        buckets_without_checksums=-len(state.checksums.lost_in),
    )
