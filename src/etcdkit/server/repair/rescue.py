"""Brings together all that is left of a stopped member: its database, its v2 store and the entries of its log.

    database whole                      it, and the entries after it
    database damaged or lost            an older whole state of it, and the entries after that, if none is missing
    neither                             what the pages still hold, what the log proves of the lost records, and the
                                        entries after it
    v2 store                            the newest snapshot, and the entries after it

The log also has the requests that were refused. Only the state before an entry tells what it did, so the replay ends at
the first entry for which that state is not known.

The directory is only read. What had to be built is in a scratch directory, which is removed at the end. If `missing`
and `uncertain` are empty, the files show no sign that an acknowledged write is lost or changed.
"""

from __future__ import annotations

import heapq
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from itertools import pairwise
from pathlib import Path
from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.base.behavior import BEHAVIORS
from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.pb.etcdserver_pb2 import Metadata
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry
from etcdkit.pb.rpc_pb2 import CORRUPT, AlarmMember
from etcdkit.server.datadir.decide import refuse_lost_link
from etcdkit.server.datadir.facts import Facts, State
from etcdkit.server.datadir.inspect import inspect, is_import_of_log, open_reader, read_store
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.logged_versions import find_versions
from etcdkit.server.datadir.mismatch import find_mismatch
from etcdkit.server.datadir.refusal import Reason, StartRefusal
from etcdkit.server.datadir.repairs import describe_guards
from etcdkit.server.datadir.snap_files import find_snapshot, list_snapshot_indexes
from etcdkit.server.repair.database_state import DatabaseState, Suspect, find_states, is_member_id
from etcdkit.server.repair.log_alignment import LogAlignment
from etcdkit.server.repair.log_remains import LogRemains, read_remains
from etcdkit.server.repair.log_replay import OfflineApplier, changes_database, find_learner_doubt, replay_v2
from etcdkit.server.repair.lost_records import Refill, refill
from etcdkit.server.repair.value_check import check_values, clear_confirmed
from etcdkit.state.apply.past_learners import find_past_learners
from etcdkit.state.members.membership import VERSION_PATH
from etcdkit.state.members.roster import merge_rosters
from etcdkit.state.members.versions import behavior_of
from etcdkit.state.request.proposal import CLUSTER_VERSION_SET
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.user_content import remove_user_content
from etcdkit.storage.backend import Backend
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.backend.pages.file_format import is_lmdb
from etcdkit.storage.backend.store_version import STORE_FILE
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import buckets, records
from etcdkit.storage.wal.stored_entries import StoredEntries

# What decides whether a request is refused, apart from the keys; and the index at which the replay begins.
_GUARDS: Final = (buckets.ALARM, buckets.AUTH, buckets.AUTH_ROLES, buckets.AUTH_USERS, buckets.LEASE, buckets.META)
# A database of binary values may have thousands of suspects.
_SUSPECTS_NAMED_MAX: Final = 20


@dataclass(slots=True)
class Rescued:
    """The state of the member, as far as it is left."""

    database: StoreReader | BoltReader
    v2store: V2Store
    notes: list[str] = field(default_factory=list)  # what it was made of
    missing: list[str] = field(default_factory=list)
    uncertain: list[str] = field(default_factory=list)
    has_unapplied: bool = False  # `apply_uncertain` would apply more entries
    version: str = ""  # the last cluster version; "" if none is left
    is_verified: bool = True  # False if a note names a check that was not possible


@contextmanager
def rescue(data_dir: DataDir, scratch: Path, *, apply_uncertain: bool = False) -> Iterator[Rescued]:
    """Yield the member's state. Raise StorageError if a member uses the directory.

    `scratch`: the beginning of the path of a temporary directory.
    `apply_uncertain`: also apply the entries whose result is not known.
    """
    with ExitStack() as stack:
        stack.enter_context(data_dir.lock())
        facts = inspect(data_dir, open_stores=False)
        log = read_remains(os.fspath(data_dir.wal))
        states = _find_own_states(facts, log)
        if not states and not log.entries:
            if facts.unlinked_store:
                raise refuse_lost_link(facts)
            raise StorageError(f"{data_dir.path} is not the data directory of a member: it has neither keys nor a log")
        # A new name: what is there may be left from a killed rescue, or belong to the operator.
        scratch = Path(tempfile.mkdtemp(prefix=f"{scratch.name}.", dir=scratch.parent))
        stack.callback(shutil.rmtree, scratch, ignore_errors=True)
        work = _Work(facts, log, states, scratch, apply_uncertain)
        database = work.open_database()
        stack.callback(database.close)
        v2store = work.read_v2(database)
        unchecked = [*work.find_unchecked(), *describe_guards(facts)]
        notes = work.notes + unchecked
        yield Rescued(
            database, v2store, notes, work.missing, work.uncertain, work.has_unapplied, work.version, not unchecked
        )


def _find_own_states(facts: Facts, log: LogRemains) -> list[DatabaseState]:
    """Return the states that the rescue may begin with. Raise StartRefusal if the database is not that of the log."""
    data_dir, database = facts.data_dir, facts.database
    is_store = is_lmdb(database.path)
    maybe_imported = bool(facts.log.id_file.import_digest) or not facts.log.id_file.store_id
    states: list[DatabaseState] = []
    for state in find_states(data_dir, database.path if is_store else None):
        check_values(state, log, is_from_nothing=_is_from_nothing(facts, log), maybe_imported=maybe_imported)
        if state.name == str(data_dir.imported_db):
            # A store was made from the file beside it, or has replaced it.
            state.is_unproven = not (is_store and states) and not is_import_of_log(data_dir, facts.log)
        states.append(state)
        clear_confirmed(states[0], state)
        is_intact = state.is_openable or (database.is_bolt and state.name == str(database.path))
        if is_intact and state.index >= max(1, facts.log.snapshot.index) and not state.suspects:
            break
    if is_store and states and states[0].is_openable:
        read_store(database)
    elif is_store and database.is_intact:
        database.state = State.CORRUPT
        if database.store_id and facts.log.is_intact and not facts.log.store_id:
            # A start refuses that. The rescue is the last resort, so it reports the doubt instead.
            database.store_id = b""
            for state in states:
                state.is_unproven = True
    if database.state == State.TOO_NEW:
        raise StartRefusal(Reason.TOO_NEW, database.error)
    if refusal := find_mismatch(facts):
        raise refusal
    return states


def _find_snapshot_indexes(data_dir: DataDir, log: LogRemains) -> set[int]:
    return {*list_snapshot_indexes(data_dir), *(index for _, index in log.snapshots)}


def _is_from_nothing(facts: Facts, log: LogRemains) -> bool:
    """Return whether the log begins with the member's first start, on an empty database.

    A restored member has a database before its first entry, and a snapshot after the entries that name the members.
    """
    entries = log.entries
    if not entries or entries[0].index != 1 or facts.log.id_file.has_unlogged_data:
        return False
    first_request = next((entry.index for entry in entries if entry.type == ENTRY_NORMAL), entries[-1].index + 1)
    return not any(0 < index < first_request for index in _find_snapshot_indexes(facts.data_dir, log))


class _Work:
    """One rescue."""

    def __init__(
        self,
        facts: Facts,
        log: LogRemains,
        states: list[DatabaseState],
        scratch: Path,
        apply_uncertain: bool,
        base: DatabaseState | None = None,
    ) -> None:
        data_dir = facts.data_dir
        self._facts = facts
        self._database = facts.database
        self.notes = [f"corrupt log: {fault}" for fault in log.faults]
        if facts.unlinked_store:  # not read, because it may be from before a restore or a repair
            self.notes.append(str(refuse_lost_link(facts)))
        if not data_dir.wal.exists():
            self.notes.append(f"no log in {data_dir.wal}. If the member has a --wal-dir, repeat this with that log")
        self.missing: list[str] = []
        self.uncertain: list[str] = []
        self.has_unapplied = False
        self.version = ""
        self._data_dir = data_dir
        self._log = log
        self._states = states
        self._scratch = scratch
        self._apply_uncertain = apply_uncertain
        self._snapshot_indexes = _find_snapshot_indexes(data_dir, log)
        self._is_from_nothing = _is_from_nothing(facts, log)
        self._was_imported = bool(facts.log.id_file.import_digest)
        self._began_empty = facts.log.id_file.began_empty
        self._log_end = log.last_index
        # The last entry that is known to be committed, and the last one that is known to have existed.
        self._committed = max(0, log.commit, *self._snapshot_indexes, *(state.index for state in states))
        self._end = max(self._committed, self._log_end)
        self._base = base or self._choose()

    # -- the database

    def open_database(self) -> StoreReader | BoltReader:
        """Return the database: that of the member if it has everything, else one that is built."""
        base = self._base
        later = self._log.entries_after(base.index)
        is_current = base.is_openable and base is self._states[0] and (later or not base.unfinished)
        database: StoreReader | BoltReader | None = None
        if is_current and base.name == str(self._database.path) and not any(map(changes_database, later)):
            try:
                database = self._open_verified()
            except StorageError as error:  # what surrounds the records is damaged
                self.notes.append(str(error))
            else:
                self.notes.append(f"the database is whole, up to raft index {base.index}")
                self._name_lost_entries(base.index)
        if database is None:
            with closing(Backend.open(self._scratch)) as backend:
                self._build(backend)
            database = StoreReader(self._scratch / STORE_FILE)
        self._name_end()
        self._name_suspects()
        if any(map(_is_corrupt_alarm, _read_keys(database, buckets.ALARM))):
            self.uncertain.append(
                "all keys: the alarm CORRUPT is raised, so the members had different data. "
                "The new cluster refuses requests until `etcdctl alarm disarm`"
            )
        return database

    def _open_verified(self) -> StoreReader | BoltReader:
        with ExitStack() as stack:
            database = open_reader(self._database)
            stack.callback(database.close)
            if isinstance(database, StoreReader):
                database.verify()
            stack.pop_all()
        return database

    def _choose(self) -> DatabaseState:
        """Return the state to begin with."""
        states = [*self._states]
        if self._is_from_nothing:
            states.append(DatabaseState(name="the beginning of the log", read=lambda take: None))
        newest = max((state.index for state in states), default=0)
        revision = max((state.revision for state in states), default=0)
        complete = [
            state
            for state in states
            if state.is_whole and self._log.reaches_from(state.index) >= newest and self._promise(state) >= revision
        ]
        if complete:
            return max(
                complete, key=lambda each: (self._log.reaches_from(each.index), not each.is_doubtful, each.index)
            )
        best = max(states, key=self._promise, default=DatabaseState(name="the log alone", read=lambda take: None))
        if states and best is not states[0] and best.name == states[0].name and not states[0].lacks(*_GUARDS):
            # The older state of the store may promise too much: requests are refused, and a gap ends the replay.
            return max(states[0], best, key=self._try_out)
        return best

    def _try_out(self, state: DatabaseState) -> tuple[int, int]:
        """Rank a state by a dry run: by the revisions that it gives, then by the shorter report."""
        with tempfile.TemporaryDirectory(dir=self._scratch) as folder, closing(Backend.open(Path(folder))) as backend:
            work = _Work(self._facts, self._log, self._states, Path(folder), self._apply_uncertain, base=state)
            count = work._build(backend)
            work._name_suspects()
        return count, -len(work.missing + work.uncertain)

    def _promise(self, state: DatabaseState) -> int:
        """Return how many revisions a state and the entries after it give at most."""
        count = max(1, state.revision) - (state.missing_records or 0)
        return count if state.lacks(*_GUARDS) else count + sum(map(changes_database, self._log.run_after(state.index)))

    @cached_property
    def _alignment(self) -> LogAlignment:
        return LogAlignment(self._verified(0), self._base, is_from_nothing=self._is_from_nothing)

    def _verified(self, after: int) -> StoredEntries:
        return self._log.entries.select(lambda index: index > after and index not in self._log.unverified)

    def _build(self, backend: Backend) -> int:
        """Fill an empty database. Return its revision, less the records that are known to be missing."""
        base = self._base
        base.copy_to(backend)
        self.notes.append(f"keys from {base.name}, up to raft index {base.index or base.older_index}")
        refilled = self._fill_gaps(backend)
        if base.unfinished and not self._log.entries_after(base.index):
            for item in base.unfinished:
                backend.put(*item)
            backend.end_batch()
            self.notes.append(f"{len(base.unfinished)} records of a commit that a crash interrupted")
        replay = OfflineApplier(backend)
        start = backend.consistent_index
        is_start_known = not base.lacks(*_GUARDS) and (base.index > 0 or base.revision == 0)
        if not base.index and not self._is_from_nothing:
            is_start_known = False
            if self._log.reaches_from(0):
                self.missing.append("the keys with which this member was restored")
        elif self._was_imported and not base.index:
            self.uncertain.append("keys from before the log began: its database was imported, and may be of a restore")
        index = self._replay(replay, not refilled.remaining) if is_start_known else start
        if index > start:
            self.notes.append(f"later requests from the log, up to raft index {index}")
        self._name_lost_entries(index)
        self._handle_rest(replay, index)
        backend.flush()
        self.notes.append(f"the result is at revision {replay.store.current_revision}")
        return replay.store.current_revision - max(0, (base.missing_records or 0) - refilled.count)

    def _fill_gaps(self, backend: Backend) -> Refill:
        """Make lost records again, or name them."""
        base = self._base
        refilled = Refill([])
        if base.key_gaps:  # the alignment reads the whole store
            refilled = refill(backend, base, self._log, self._alignment, self._scratch / "past")
        gaps, total = refilled.remaining, refilled.count
        self.uncertain += [f"{gap}: made again from the log, but a checksum differs" for gap in refilled.doubtful]
        if total:
            self.notes.append(f"{total} records were lost in the database, and were made again from the log")
        lost = "an unknown number of" if base.missing_records is None else max(0, base.missing_records - total)
        effect = "such a key may be absent, have an older value, or be there although it was deleted"
        self.missing += [f"{gap} ({lost} records in all): {effect}" for gap in gaps]
        self.missing += [str(gap) for gap in base.gaps if gap.bucket != buckets.KEY]
        if base.lacks(buckets.AUTH, buckets.AUTH_ROLES, buckets.AUTH_USERS):
            self.uncertain.append("access control: it may be off, or have older passwords and permissions")
        return refilled

    def _replay(self, replay: OfflineApplier, are_keys_whole: bool) -> int:
        """Apply entries as long as their result is certain; return the index of the last one."""
        are_keys_exact = are_keys_whole and not self._describe(self._base.suspects)
        for entry in self._log.run_after(self._base.index):
            try:
                if not are_keys_exact and replay.depends_on_keys(entry):
                    break
                replay.apply_v3(entry)
            except InvariantError as error:
                self.missing.append(f"entry {entry.index} of the log, which cannot be applied: {error}")
                break
        return replay.backend.consistent_index

    def _handle_rest(self, replay: OfflineApplier, index: int) -> None:
        """Name the entries after `index`, whose result is not known; apply them if that is wanted."""
        rest = self._log.entries_after(index)
        if not any(map(changes_database, rest)):
            return
        entries = _name_entries(rest[0].index, rest[-1].index)
        if not self._apply_uncertain:
            self.has_unapplied = True
            self.missing.append(f"{entries}: readable, but not applied, because the result depends on what is lost")
            return
        self.uncertain.append(f"{entries}: applied, perhaps with another result than the clients got")
        without_lease = sum(map(replay.apply_after_gap, rest))
        if without_lease:
            self.missing.append(f"the leases of {without_lease} keys, which stay without one")

    # -- the v2 store

    def read_v2(self, database: StoreReader | BoltReader) -> V2Store:
        """Return the v2 store: the newest snapshot, and the entries after it."""
        # Also one that the log does not record: a snapshot has committed entries only, and the record may be lost.
        snapshot = find_snapshot(self._data_dir, None)
        entries = self._verified(snapshot.index)
        lost_v3: list[Entry] = []
        for first, last in self._find_holes(snapshot.index):
            if last > self._base.index or not self._alignment.are_v3_writes(first, last):
                break
            lost_v3 += [Entry(0, index) for index in range(first, last + 1)]
        in_order = heapq.merge(entries, lost_v3, key=lambda entry: entry.index)
        # A restored member got its v2 keys with a snapshot, so its log does not have them.
        is_start_lost = snapshot.is_empty() and not self._is_from_nothing and self._log.reaches_from(0) > 0
        roster = merge_rosters(*(state.roster for state in self._states))
        v2 = replay_v2(
            snapshot,
            [] if is_start_lost and not self._apply_uncertain else in_order,
            self._scratch / "v2",
            past_learners=find_past_learners(entries.conf_changes(), roster),
            past_gaps=self._apply_uncertain,
        )
        exact = 0 if is_start_lost else v2.index
        self.version = self._find_version(database, snapshot.index, v2.store.find_value(VERSION_PATH) or "")
        has_v2_api = behavior_of(self.version).has_v2_api
        if not has_v2_api:
            remove_user_content(v2.store)
        if is_start_lost and has_v2_api:
            self.missing.append("the keys of the v2 API with which this member was restored, if there were any")
        if exact < self._end and has_v2_api:
            self.missing.append(f"writes of the v2 API after raft index {exact}, if there were any")
            if any(entry.data and not changes_database(entry) for entry in entries if entry.index > exact):
                self.has_unapplied = not self._apply_uncertain
                if self._apply_uncertain:
                    self.uncertain.append(f"requests of the v2 API after raft index {exact}: applied where readable")
        if doubt := find_learner_doubt(v2, roster.index):
            self.uncertain.append(doubt)
        members = {int(key, 16) for key in _read_keys(database, buckets.MEMBERS) if is_member_id(key)}
        self._name_uncommitted(max(len(members), len(v2.voter_ids)))
        self._name_other_voters(v2.voter_ids if exact >= self._end else v2.voter_ids | members)
        return v2.store

    def _find_version(self, database: StoreReader | BoltReader, snapshot_index: int, of_v2: str) -> str:
        """Return the last cluster version in the log, else that of the database or the v2 store, whichever is newer."""
        later = find_versions(self._verified(max(self._base.index, snapshot_index)))
        stored = dict(_read_items(database, buckets.CLUSTER)).get(records.CLUSTER_VERSION, b"")
        # A damaged database may have any bytes there.
        known = [row.cluster_version for row in BEHAVIORS.values() if row.cluster_version.encode() == stored]
        if of_v2 and snapshot_index > self._base.index:
            known.append(of_v2)
        return [of_v2, *known, *(version for kind, version in later if kind == CLUSTER_VERSION_SET)][-1]

    # -- the report

    def _find_holes(self, after: int) -> list[tuple[int, int]]:
        """Return first and last index of each run of entries after `after` that the log does not have."""
        indexes = [after, *self._verified(after).indexes(), self._end + 1]
        return [(before + 1, behind - 1) for before, behind in pairwise(indexes) if behind > before + 1]

    def _name_lost_entries(self, after: int) -> None:
        self.missing += [_name_entries(first, last) for first, last in self._find_holes(after)]

    def _name_end(self) -> None:
        """Say if entries may have followed the last known one."""
        log, after = self._log, f"what was written after raft index {self._end}, if anything"
        is_store_ahead = bool(self._base.unfinished) and self._log_end <= self._base.index
        is_at_snapshot = self._committed in {index for _, index in log.snapshots}
        if log.is_end_damaged or is_store_ahead or (self._log_end < self._committed and not is_at_snapshot):
            self.missing.append(f"{after}: the log is corrupt or lost")
        elif not log.entries and not log.snapshots:
            self.missing.append(f"{after}: the log is lost")
        elif log.is_end_abrupt:
            self.uncertain.append(
                f"{after}: the log ends abruptly. If a crash or a full disk did that, nothing acknowledged is lost"
            )

    def _name_uncommitted(self, member_count: int) -> None:
        """A member alone commits all that it writes. In a cluster, a new leader may have replaced the last entries."""
        known = max(0, self._log.settled, *self._snapshot_indexes, *(state.index for state in self._states))
        requests = [entry.index for entry in self._log.entries_after(known) if entry.data]
        if requests and member_count != 1:
            entries = _name_entries(requests[0], requests[-1])
            self.uncertain.append(f"{entries}: taken as committed, but the cluster may have dropped such requests")

    def _name_other_voters(self, voter_ids: set[int]) -> None:
        """A member that was behind, cut off or removed has whole files, and yet lacks acknowledged writes."""
        own_id = Metadata.FromString(self._log.metadata).NodeID
        others = len(voter_ids - {own_id}) if own_id else len(voter_ids) - 1
        if others > len(voter_ids) // 2:
            self.uncertain.append(
                "later writes of the cluster: the other members were a quorum without this one. "
                "If several directories are left, compare their logs with `etcdutl inspect`"
            )

    def _describe(self, suspects: list[Suspect]) -> list[str]:
        """Name the records that may be damaged, except those that the log confirms."""
        suspects = [each for each in suspects if not self._alignment.has_put(each.digest)]
        return [f"the value of {str(each.key)[1:]} at revision {each.revision} {each.reason}" for each in suspects]

    def _name_suspects(self) -> None:
        suspects = self._describe(self._base.suspects + self._base.inherited_suspects)
        self.uncertain += suspects[:_SUSPECTS_NAMED_MAX]
        if len(suspects) > _SUSPECTS_NAMED_MAX:
            self.uncertain.append(f"each of {len(suspects) - _SUSPECTS_NAMED_MAX} more values may be corrupt")
        if names := ", ".join(buckets.NAMES[bucket].decode() for bucket in self._base.unverified):
            self.uncertain.append(f"records whose checksums are lost were taken as they are, in the buckets: {names}")
        if self._base.is_unproven:
            self.uncertain.append(f"all keys: nothing proves that the log continues {self._base.name}")

    def find_unchecked(self) -> Iterator[str]:
        """Name the losses that would have left no sign in these files."""
        base, effect = self._base, "so a changed byte in one of them is not noticed"
        if (revision := min(base.compared_after, base.trusted_after)) > 1:
            yield f"values up to revision {revision} cannot be compared with the log, {effect}"
        if base.predates_checksums:
            yield f"users, roles and leases may have been written without checksums, {effect}"
        if not base.index and self._is_from_nothing and not self._began_empty:
            yield "the log does not prove that it began without keys, so a loss of restored keys is not noticed"


def _read_items(database: StoreReader | BoltReader, bucket: buckets.Bucket) -> list[tuple[bytes, bytes]]:
    name = buckets.NAMES[bucket]
    return [item for items in database.iterate(name) for item in items] if name in database.bucket_names() else []


def _read_keys(database: StoreReader | BoltReader, bucket: buckets.Bucket) -> list[bytes]:
    return [key for key, _ in _read_items(database, bucket)]


def _is_corrupt_alarm(key: bytes) -> bool:
    try:
        return AlarmMember.FromString(key).alarm == CORRUPT
    except DecodeError:
        return False


def _name_entries(first: int, last: int) -> str:
    return f"entry {last} of the log" if first == last else f"entries {first} to {last} of the log"
