"""Reads what is left of a stopped member: its log, and the states of its database that a rescue may begin with."""

import os
from dataclasses import dataclass, replace
from itertools import pairwise

from etcdkit.base.invariant import StorageError
from etcdkit.pb.raft_values import ENTRY_NORMAL
from etcdkit.server.datadir.decide import refuse_lost_link
from etcdkit.server.datadir.facts import Facts, State
from etcdkit.server.datadir.inspect import is_import_of_log, read_store
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.mismatch import find_mismatch
from etcdkit.server.datadir.refusal import Reason, StartRefusal
from etcdkit.server.datadir.snap_files import list_snapshot_indexes
from etcdkit.server.repair.database_state import DatabaseState, find_states
from etcdkit.server.repair.findings import Entries, Uncertain
from etcdkit.server.repair.log_alignment import LogAlignment
from etcdkit.server.repair.log_remains import LogRemains, read_remains
from etcdkit.server.repair.trust import Trust
from etcdkit.server.upgrade.recognise import find_ambiguity, inspect
from etcdkit.storage.backend.pages.file_format import is_lmdb
from etcdkit.storage.schema import buckets


@dataclass(frozen=True, slots=True)
class CandidateState:
    """A state of a database, and how it relates to the log."""

    state: DatabaseState
    alignment: LogAlignment
    trust: Trust
    is_unproven: bool = False  # nothing ties it to the log
    is_confirmed: bool = False  # a replay of the log gives the same records
    difference: Uncertain | None = None  # between that replay and the member's database

    @property
    def is_doubtful(self) -> bool:
        return self.trust.may_mislead_replay or bool(self.state.checksums.lost_in) or self.is_unproven


def make_empty_candidate(name: str) -> CandidateState:
    state = DatabaseState(name=name, read=lambda take: None)
    alignment = LogAlignment(LogRemains(), state, is_from_nothing=False)  # there is no record to align
    return CandidateState(state, alignment, Trust(state, alignment))


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberRemains:
    """What is left of a member."""

    facts: Facts
    log: LogRemains
    candidates: list[CandidateState]  # the newest state of the member's own database comes first
    snapshot_indexes: set[int]
    is_from_nothing: bool  # the log begins with the member's first start, on an empty database

    @property
    def applied(self) -> int:
        """The last entry that a snapshot or a database has."""
        return max([0, *self.snapshot_indexes, *(each.state.index for each in self.candidates)])

    @property
    def committed(self) -> int:
        """The last entry that is known to be committed."""
        return max(self.applied, self.log.commit)

    @property
    def end(self) -> int:
        """The last entry that is known to have existed."""
        return max(self.committed, self.log.last_index)

    def find_holes(self, after: int) -> list[Entries]:
        """Return each run of entries after `after` that the log does not have."""
        indexes = [after, *self.log.verified_after(after).indexes(), self.end + 1]
        return [Entries(before + 1, behind - 1) for before, behind in pairwise(indexes) if behind > before + 1]


def read_member(data_dir: DataDir) -> MemberRemains:
    """Raise StartRefusal if the database is not that of the log, and StorageError if there is neither."""
    facts = inspect(data_dir, open_stores=False)
    log = read_remains(os.fspath(data_dir.wal))
    snapshot_indexes = {*list_snapshot_indexes(data_dir), *(index for _, index in log.snapshots)}
    is_from_nothing = _is_from_nothing(facts, log, snapshot_indexes)
    candidates = _tie_to_log(facts, _find_candidates(facts, log, is_from_nothing))
    if not candidates and not log.entries:
        if facts.unlinked_store:
            raise refuse_lost_link(facts)
        raise StorageError(f"{data_dir.path} is not the data directory of a member: it has neither keys nor a log")
    return MemberRemains(
        facts=facts, log=log, candidates=candidates, snapshot_indexes=snapshot_indexes, is_from_nothing=is_from_nothing
    )


def _is_from_nothing(facts: Facts, log: LogRemains, snapshot_indexes: set[int]) -> bool:
    """A restored member has a database before its first entry, and a snapshot after the entries that name members."""
    entries = log.entries
    if not entries or entries[0].index != 1 or facts.log.id_file.has_unlogged_data:
        return False
    first_request = next((entry.index for entry in entries if entry.type == ENTRY_NORMAL), entries[-1].index + 1)
    return not any(0 < index < first_request for index in snapshot_indexes)


def _find_candidates(facts: Facts, log: LogRemains, is_from_nothing: bool) -> list[CandidateState]:
    """Read the states, until one is intact, recent and without a suspect."""
    data_dir, database = facts.data_dir, facts.database
    is_store = is_lmdb(database.path)
    candidates: list[CandidateState] = []
    for state in find_states(data_dir, database.path if is_store else None, facts.log.id_file):
        alignment = LogAlignment(log, state, is_from_nothing=is_from_nothing)
        trust = Trust(state, alignment)
        # If there is a store, it was made from the imported file, or has replaced it.
        is_lone_import = state.name == str(data_dir.imported_db) and not (is_store and candidates)
        is_unproven = is_lone_import and not is_import_of_log(data_dir, facts.log)
        candidates.append(CandidateState(state, alignment, trust, is_unproven))
        is_intact = state.is_openable or (database.is_bolt and state.name == str(database.path))
        if is_intact and state.is_whole and state.index >= max(1, facts.log.snapshot.index) and not trust.suspects:
            break
    if candidates:
        # Binary values are no reason to prefer an older file that has them, too.
        first = candidates[0]
        witnesses = [each.trust for each in candidates if each.state.name != first.state.name]
        candidates[0] = replace(first, trust=Trust(first.state, first.alignment, witnesses))
    return candidates


def _tie_to_log(facts: Facts, candidates: list[CandidateState]) -> list[CandidateState]:
    """Complete the facts about the store, and apply a start's rules on whether it belongs to the log."""
    database = facts.database
    is_store = is_lmdb(database.path)
    if is_store and candidates and candidates[0].state.is_openable:
        read_store(database)
    elif is_store and database.is_intact:
        database.state = State.CORRUPT
        if database.store_id and facts.log.is_intact and not facts.log.store_id:
            # A start refuses that. The rescue is the last resort, so it reports the doubt instead.
            database.store_id = b""
            candidates = [replace(each, is_unproven=True) for each in candidates]
    elif database.is_bolt and candidates and candidates[0].state.lacks(buckets.MEMBERS):
        database.member_ids = set()  # the removed members alone do not show another cluster
    if database.state == State.TOO_NEW:
        raise StartRefusal(Reason.TOO_NEW, database.error)
    facts.ambiguity = find_ambiguity(facts)
    if refusal := find_mismatch(facts):
        raise refusal
    return candidates
