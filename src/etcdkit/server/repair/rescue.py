"""Brings together all that is left of a stopped member: its database, its v2 store and the entries of its log.

    database whole                      it, and the entries after it
    database damaged or lost            an older whole state of it, and the entries after that, if none is missing
    neither                             what the pages still hold, what the log proves of the lost records, and the
                                        entries after it
    v2 store                            the newest snapshot, and the entries after it

`member_remains` reads the files, `trust` gives levels to the revisions of each state, `choice` takes one state, and
`rebuild` completes it. The report is a list of `findings`.

The directory is only read. What had to be built is in a scratch directory, which is removed at the end. If `missing`
and `uncertain` are empty, the files show no sign that an acknowledged write is lost or changed.
"""

import heapq
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.base.behavior import BEHAVIORS
from etcdkit.base.disk.presence import exists
from etcdkit.base.invariant import StorageError
from etcdkit.pb.etcdserver_pb2 import Metadata
from etcdkit.pb.raft_values import Entry
from etcdkit.pb.rpc_pb2 import CORRUPT, AlarmMember
from etcdkit.server.datadir.decide import refuse_lost_link
from etcdkit.server.datadir.inspect import DatabaseReader, open_reader
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.logged_versions import find_versions
from etcdkit.server.datadir.repairs import describe_guards
from etcdkit.server.datadir.snap_files import find_snapshot
from etcdkit.server.repair import findings
from etcdkit.server.repair.choice import choose
from etcdkit.server.repair.database_state import is_member_id
from etcdkit.server.repair.findings import Entries, RescueFinding
from etcdkit.server.repair.log_replay import changes_database, find_learner_doubt, replay_v2
from etcdkit.server.repair.member_remains import CandidateState, MemberRemains, read_member
from etcdkit.server.repair.rebuild import rebuild
from etcdkit.server.repair.trust import Level
from etcdkit.server.upgrade import old_layout
from etcdkit.state.apply.past_learners import find_past_learners
from etcdkit.state.members.membership import VERSION_PATH
from etcdkit.state.members.roster import merge_rosters
from etcdkit.state.members.versions import behavior_of
from etcdkit.state.request.proposal import CLUSTER_VERSION_SET
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.user_content import remove_user_content
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.backend.pages.file_format import is_lmdb
from etcdkit.storage.backend.store_version import STORE_FILE
from etcdkit.storage.schema import buckets, records

# A database of binary values may have thousands of suspects.
_SUSPECTS_NAMED_MAX: Final = 20
_SUSPECT_FINDINGS: Final[dict[Level, type[findings.SuspectValue]]] = {
    Level.CONTRADICTED: findings.ContradictedValue,
    Level.ZEROED: findings.ZeroedValue,
    Level.INHERITED: findings.ContradictedValue,
}


@dataclass(slots=True)
class Rescued:
    """The state of the member, as far as it is left."""

    database: DatabaseReader
    v2store: V2Store
    findings: list[RescueFinding] = field(default_factory=list)
    version: str = ""  # the last cluster version; "" if none is left

    @property
    def notes(self) -> list[str]:
        return [str(each) for each in self.findings if isinstance(each, findings.Note)]

    @property
    def missing(self) -> list[str]:
        return [str(each) for each in self.findings if isinstance(each, findings.Missing)]

    @property
    def uncertain(self) -> list[str]:
        return [str(each) for each in self.findings if isinstance(each, findings.Uncertain)]

    @property
    def has_unapplied(self) -> bool:
        """Whether `apply_uncertain` would apply more entries."""
        return any(isinstance(each, findings.UnappliedEntries | findings.UnappliedV2Writes) for each in self.findings)

    @property
    def is_verified(self) -> bool:
        """False if a note names a check that was not possible."""
        return not any(isinstance(each, findings.Unchecked) for each in self.findings)


@contextmanager
def rescue(data_dir: DataDir, scratch: Path, *, apply_uncertain: bool = False) -> Iterator[Rescued]:
    """Yield the member's state. Raise StorageError if a member uses the directory.

    `scratch`: the beginning of the path of a temporary directory.
    `apply_uncertain`: also apply the entries whose result is not known.
    """
    with ExitStack() as stack:
        stack.enter_context(old_layout.lock(data_dir))
        member = read_member(data_dir)
        # A new name: what is there may be left from a killed rescue, or belong to the operator.
        scratch = Path(tempfile.mkdtemp(prefix=f"{scratch.name}.", dir=scratch.parent))
        stack.callback(shutil.rmtree, scratch, ignore_errors=True)
        work = _Work(member, choose(member, scratch, apply_uncertain=apply_uncertain), scratch, apply_uncertain)
        database = work.open_database()
        stack.callback(database.close)
        v2store = work.read_v2(database)
        yield Rescued(database, v2store, [*work.found, *work.find_unchecked()], work.version)


class _Work:
    """One rescue, from the chosen state."""

    def __init__(self, member: MemberRemains, base: CandidateState, scratch: Path, apply_uncertain: bool) -> None:
        self._member = member
        self._log = member.log
        self._base = base
        self._scratch = scratch
        self._apply_uncertain = apply_uncertain
        self.version = ""
        self.found: list[RescueFinding] = [findings.LogFault(fault) for fault in member.log.faults]
        facts = member.facts
        if facts.unlinked_store:  # not read, because it may be from before a restore or a repair
            self.found.append(findings.UnusableStore(str(refuse_lost_link(facts))))
        if facts.database.error and not is_lmdb(facts.database.path):  # the state of a store names its own damage
            self.found.append(findings.UnusableStore(facts.database.error))
        if not exists(facts.data_dir.wal):
            self.found.append(findings.NoLog(facts.data_dir.wal))

    # -- the database

    def open_database(self) -> DatabaseReader:
        """Return the database: that of the member if it has everything, else one that is built."""
        member, state = self._member, self._base.state
        later = self._log.entries_after(state.index)
        is_newest = state.is_openable and state.is_whole and state is member.candidates[0].state
        is_current = is_newest and (later or not state.unfinished)
        database: DatabaseReader | None = None
        if is_current and state.name == str(member.facts.database.path) and not any(map(changes_database, later)):
            try:
                database = self._open_verified()
            except StorageError as error:  # what surrounds the records is damaged
                self.found.append(findings.UnusableStore(str(error)))
            else:
                self.found.append(findings.WholeDatabase(state.index))
                self.found += map(findings.LostEntries, member.find_holes(state.index))
        if database is None:
            self.found += rebuild(member, self._base, self._scratch, apply_uncertain=self._apply_uncertain).findings
            database = StoreReader(self._scratch / STORE_FILE)
        self._name_end()
        self._name_doubts()
        if any(map(_is_corrupt_alarm, _read_keys(database, buckets.ALARM))):
            self.found.append(findings.CorruptAlarm())
        return database

    def _open_verified(self) -> DatabaseReader:
        with ExitStack() as stack:
            database = open_reader(self._member.facts.database)
            stack.callback(database.close)
            if isinstance(database, StoreReader):  # the others have no checksums
                database.verify()
            stack.pop_all()
        return database

    # -- the v2 store

    def read_v2(self, database: DatabaseReader) -> V2Store:
        """Return the v2 store: the newest snapshot, and the entries after it."""
        member = self._member
        # Also one that the log does not record: a snapshot has committed entries only, and the record may be lost.
        snapshot = find_snapshot(member.facts.data_dir, None)
        entries = self._log.verified_after(snapshot.index)
        lost_v3: list[Entry] = []
        for first, last in member.find_holes(snapshot.index):
            if last > self._base.state.index or not self._base.alignment.are_v3_writes(first, last):
                break
            lost_v3 += [Entry(0, index) for index in range(first, last + 1)]
        in_order = heapq.merge(entries, lost_v3, key=lambda entry: entry.index)
        # A restored member got its v2 keys with a snapshot, so its log does not have them.
        is_start_lost = snapshot.is_empty() and not member.is_from_nothing and self._log.reaches_from(0) > 0
        roster = merge_rosters(*(each.state.roster for each in member.candidates))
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
            self.found.append(findings.LostRestoredV2Keys())
        if exact < member.end and has_v2_api:
            self._name_lost_v2_writes(exact)
        if doubt := find_learner_doubt(v2, roster.index):
            self.found.append(doubt)
        members = {int(key, 16) for key in _read_keys(database, buckets.MEMBERS) if is_member_id(key)}
        self._name_uncommitted(max(len(members), len(v2.voter_ids)))
        self._name_other_voters(v2.voter_ids if exact >= member.end else v2.voter_ids | members)
        return v2.store

    def _find_version(self, database: DatabaseReader, snapshot_index: int, of_v2: str) -> str:
        """Return the last cluster version in the log, else that of the database or the v2 store, whichever is newer."""
        index = self._base.state.index
        later = find_versions(self._log.verified_after(max(index, snapshot_index)))
        stored = dict(_read_items(database, buckets.CLUSTER)).get(records.CLUSTER_VERSION, b"")
        # A damaged database may have any bytes there.
        known = [row.cluster_version for row in BEHAVIORS.values() if row.cluster_version.encode() == stored]
        if of_v2 and snapshot_index > index:
            known.append(of_v2)
        return [of_v2, *known, *(version for kind, version in later if kind == CLUSTER_VERSION_SET)][-1]

    # -- the report

    def _name_lost_v2_writes(self, after: int) -> None:
        if not any(entry.data and not changes_database(entry) for entry in self._log.verified_after(after)):
            self.found.append(findings.LostV2Writes(after))
        elif self._apply_uncertain:
            self.found += [findings.LostV2Writes(after), findings.ForcedV2Writes(after)]
        else:
            self.found.append(findings.UnappliedV2Writes(after))

    def _name_end(self) -> None:
        """Say if entries may have followed the last known one."""
        member, log, state = self._member, self._log, self._base.state
        is_store_ahead = bool(state.unfinished) and log.last_index <= state.index
        is_at_snapshot = member.committed in {index for _, index in log.snapshots}
        if log.is_end_damaged or is_store_ahead or (log.last_index < member.committed and not is_at_snapshot):
            self.found.append(findings.LostEnd(member.end))
        elif not log.entries and not log.snapshots:
            self.found.append(findings.LostLog(member.end))
        elif log.is_end_abrupt:
            self.found.append(findings.AbruptEnd(member.end))

    def _name_uncommitted(self, member_count: int) -> None:
        """A member alone commits all that it writes. In a cluster, a new leader may have replaced the last entries."""
        known = max(self._log.settled, self._member.applied)
        requests = [entry.index for entry in self._log.entries_after(known) if entry.data]
        if requests and member_count != 1:
            self.found.append(findings.UncommittedEntries(Entries(requests[0], requests[-1])))

    def _name_other_voters(self, voter_ids: set[int]) -> None:
        """A member that was behind, cut off or removed has whole files, and yet lacks acknowledged writes."""
        own_id = Metadata.FromString(self._log.metadata).NodeID
        others = len(voter_ids - {own_id}) if own_id else len(voter_ids) - 1
        if others > len(voter_ids) // 2:
            self.found.append(findings.OtherQuorum())

    def _name_doubts(self) -> None:
        base = self._base
        suspects = sorted(base.trust.suspects.items(), key=lambda item: item[1])  # the worst ones first
        for record, level in suspects[:_SUSPECTS_NAMED_MAX]:
            self.found.append(_SUSPECT_FINDINGS[level](record.key, record.revision))
        if len(suspects) > _SUSPECTS_NAMED_MAX:
            self.found.append(findings.MoreSuspects(len(suspects) - _SUSPECTS_NAMED_MAX))
        if base.state.checksums.lost_in:
            self.found.append(findings.LostChecksums(base.state.checksums.lost_in))
        if base.difference:
            self.found.append(base.difference)
        if base.is_unproven:
            self.found.append(findings.UnprovenDatabase(base.state.name))

    def find_unchecked(self) -> Iterator[findings.Unchecked]:
        """Name the losses that would have left no sign in these files."""
        member, state = self._member, self._base.state
        if revision := self._base.trust.unchecked_until:
            yield findings.UncheckedValues(revision)
        if state.checksums.are_late and not self._base.is_confirmed:
            yield findings.UncheckedRecords()
        if state.checksums.are_late:
            yield findings.UncheckedBuckets()
        if not state.index and member.is_from_nothing and not member.facts.log.id_file.began_empty:
            yield findings.UncheckedStart()
        yield from map(findings.RepairGuard, describe_guards(member.facts))


def _read_items(database: DatabaseReader, bucket: buckets.Bucket) -> list[tuple[bytes, bytes]]:
    name = buckets.NAMES[bucket]
    return [item for items in database.iterate(name) for item in items] if name in database.bucket_names() else []


def _read_keys(database: DatabaseReader, bucket: buckets.Bucket) -> list[bytes]:
    return [key for key, _ in _read_items(database, bucket)]


def _is_corrupt_alarm(key: bytes) -> bool:
    try:
        return AlarmMember.FromString(key).alarm == CORRUPT
    except DecodeError:
        return False
