"""Builds a database from one state: copies it, fills its gaps from the log, and applies the entries after it.

The log also has the requests that were refused. Only the state before an entry tells what it did, so the replay ends at
the first entry for which that state is not known.
"""

from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from etcdkit.base.invariant import InvariantError
from etcdkit.server.repair import findings
from etcdkit.server.repair.database_state import ACCESS_CONTROL
from etcdkit.server.repair.findings import Entries, RescueFinding
from etcdkit.server.repair.log_replay import OfflineApplier, changes_database
from etcdkit.server.repair.lost_records import Refill, refill
from etcdkit.server.repair.member_remains import CandidateState, MemberRemains
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.salvage.walk import Gap
from etcdkit.storage.schema import buckets

# What decides whether a request is refused, apart from the keys; and the index at which the replay begins.
GUARDS: Final = (*ACCESS_CONTROL, buckets.ALARM, buckets.LEASE, buckets.META)


@dataclass(frozen=True, slots=True, kw_only=True)
class Rebuilt:
    """What a state has given."""

    findings: list[RescueFinding]
    revision: int
    lost_records: int  # those that are known to be missing
    index: int  # the last entry whose result is certain
    key_gaps: list[Gap]  # that are left


def rebuild(member: MemberRemains, base: CandidateState, folder: Path, *, apply_uncertain: bool) -> Rebuilt:
    """Make a store in an empty folder. `apply_uncertain`: also apply the entries whose result is not known."""
    with closing(Backend.open(folder)) as backend:
        return _Rebuild(member, base, backend).run(folder / "past", apply_uncertain)


class _Rebuild:
    def __init__(self, member: MemberRemains, base: CandidateState, backend: Backend) -> None:
        self._member = member
        self._log = member.log
        self._base = base
        self._state = base.state
        self._backend = backend
        self._found: list[RescueFinding] = []

    def run(self, scratch: Path, apply_uncertain: bool) -> Rebuilt:
        state, backend = self._state, self._backend
        state.copy_to(backend)
        self._found.append(findings.KeysFrom(state.name, state.index or state.older_index))
        refilled = refill(backend, state, self._log, self._base.alignment, scratch)
        lost = None if state.missing_records is None else max(0, state.missing_records - refilled.count)
        self._name_gaps(refilled, lost)
        self._take_unfinished()
        replay = OfflineApplier(backend)
        start = backend.consistent_index
        self._name_start()
        if self._is_start_known():
            self._replay(replay, are_keys_exact=not refilled.remaining and not self._base.trust.may_mislead_replay)
        index = backend.consistent_index
        if index > start:
            self._found.append(findings.Replayed(index))
        self._found += map(findings.LostEntries, self._member.find_holes(index))
        self._handle_rest(replay, index, apply_uncertain)
        backend.flush()
        revision = replay.store.current_revision
        self._found.append(findings.FinalRevision(revision))
        return Rebuilt(
            findings=self._found, revision=revision, lost_records=lost or 0, index=index, key_gaps=refilled.remaining
        )

    def _name_gaps(self, refilled: Refill, lost: int | None) -> None:
        self._found += map(findings.DoubtfulRefill, refilled.doubtful)
        if refilled.count:
            self._found.append(findings.Refilled(refilled.count))
        self._found += [findings.LostKeys(gap, lost) for gap in refilled.remaining]
        self._found += [findings.LostItems(gap) for gap in self._state.gaps if gap.bucket != buckets.KEY]
        if self._state.lacks(*ACCESS_CONTROL):
            self._found.append(findings.DoubtfulAccessControl())

    def _take_unfinished(self) -> None:
        """Take the records of an interrupted commit, if the log does not have their entries."""
        state = self._state
        if state.unfinished and not self._log.entries_after(state.index):
            for item in state.unfinished:
                self._backend.put(*item)
            self._backend.end_batch()
            self._found.append(findings.UnfinishedCommit(len(state.unfinished)))

    def _name_start(self) -> None:
        """Without an index, the state may lack keys that the database had before the log began."""
        if self._state.index:
            return
        if not self._member.is_from_nothing:
            if self._log.reaches_from(0):
                self._found.append(findings.LostRestoredKeys())
        elif self._member.facts.log.id_file.import_digest:
            self._found.append(findings.ImportedStart())

    def _is_start_known(self) -> bool:
        state = self._state
        is_before_log = self._member.is_from_nothing and state.revision == 0
        return not state.lacks(*GUARDS) and (state.index > 0 or is_before_log)

    def _replay(self, replay: OfflineApplier, *, are_keys_exact: bool) -> None:
        """Apply entries as long as their result is certain."""
        for entry in self._log.run_after(self._state.index):
            try:
                if not are_keys_exact and replay.depends_on_keys(entry):
                    break
                replay.apply_v3(entry)
            except InvariantError as error:
                self._found.append(findings.BrokenEntry(entry.index, str(error)))
                break

    def _handle_rest(self, replay: OfflineApplier, index: int, apply_uncertain: bool) -> None:
        """Name the entries after `index`, whose result is not known; apply them if that is wanted."""
        rest = self._log.entries_after(index)
        if not any(map(changes_database, rest)):
            return
        entries = Entries(rest[0].index, rest[-1].index)
        if not apply_uncertain:
            self._found.append(findings.UnappliedEntries(entries))
            return
        self._found.append(findings.ForcedEntries(entries))
        if without_lease := sum(map(replay.apply_after_gap, rest)):
            self._found.append(findings.LostLeases(without_lease))
