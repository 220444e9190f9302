"""What a data directory holds: the result of `inspect`, and the input of `decide`."""

from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Final

from etcdkit.base.invariant import StorageError
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.raft_pb2 import ConfChange
from etcdkit.pb.raft_values import HardState, Snapshot
from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.server.datadir.layout import DataDir, Fingerprint
from etcdkit.server.datadir.peers import LocalMember, PeerFacts
from etcdkit.server.datadir.record import RepairRecord
from etcdkit.server.datadir.store_id import IdFile
from etcdkit.state.members.roster import Roster, read_roster
from etcdkit.storage.schema.buckets import MEMBERS, Bucket
from etcdkit.storage.wal import WalSnapshot, reader
from etcdkit.storage.wal.stored_entries import StoredEntries

# No leader has this term: the first election is for term 2.
RESTORE_TERM: Final = 1
# With fewer, the peers are no quorum that could remove the old ID of a member.
REPLACING_PEERS_MIN: Final = 2


class State(StrEnum):
    ABSENT = "absent"
    INTACT = "intact"
    CORRUPT = "corrupt"
    LOCKED = "locked"
    TOO_NEW = "too new"
    UNREADABLE = "unreadable"  # its content is unknown: no permission, or a link to a missing volume


@dataclass(slots=True, kw_only=True)
class DatabaseFacts:
    """A store, or a bbolt file."""

    path: Path
    state: State = State.ABSENT
    error: str = ""
    is_bolt: bool = False
    has_checksums: bool = False
    store_id: bytes = b""  # empty if unknown; a corrupt store may still show it
    index: int = 0  # of the last applied entry
    term: int = 0  # of that entry; etcd 3.4 stores none
    revision: int = 0
    newest: KeyValue | None = None  # the last write
    member_ids: set[int] = field(default_factory=set)  # removed ones, too
    cluster_records: dict[Bucket, dict[bytes, bytes]] = field(default_factory=dict)  # members and versions

    @property
    def is_intact(self) -> bool:
        return self.state == State.INTACT

    @property
    def is_just_restored(self) -> bool:
        return self.is_bolt and self.term == RESTORE_TERM

    @property
    def roster(self) -> Roster:
        return read_roster(self.index, self.member_ids, self.cluster_records.get(MEMBERS, {}))


@dataclass(slots=True, kw_only=True)
class LogFacts:
    """The WAL, and the `.snap` file that it continues."""

    state: State = State.ABSENT
    error: str = ""
    id_file: IdFile = IdFile()
    member_id: int = 0
    cluster_id: int = 0
    hard_state: HardState = field(default_factory=HardState)
    recorded: list[WalSnapshot] = field(default_factory=list)  # the committed snapshots, oldest first
    snapshot: Snapshot = field(default_factory=Snapshot)  # the newest of them with a readable file
    start: WalSnapshot = field(default_factory=WalSnapshot)  # that one; the last, if the log lacks the entries between
    entries: StoredEntries = field(default_factory=StoredEntries)  # after `start`
    as_read: reader.Log | None = None  # lets a start open the log without reading it again
    is_tied_to_import: bool = False  # to `db.imported`, although `id_file` has no digest

    @property
    def is_intact(self) -> bool:
        return self.state == State.INTACT

    @property
    def store_id(self) -> bytes:
        return self.id_file.store_id

    @property
    def last_index(self) -> int:
        return self.start.index + len(self.entries)

    @property
    def last_term(self) -> int:
        return self.entries[-1].term if self.entries else self.start.term

    @property
    def restore_index(self) -> int:
        """The snapshot of a restore, or 0. Such a log begins at index 1, too, but lacks all that was restored."""
        return next((each.index for each in self.recorded if each.term == RESTORE_TERM), 0)

    @property
    def is_just_restored(self) -> bool:
        return self.restore_index > 0 and self.hard_state.term == RESTORE_TERM

    @property
    def is_v2_backup(self) -> bool:
        """Only `etcdctl backup` writes a log without members. It has new IDs, so it fits the `db` of any member."""
        has_members = self.snapshot.conf_state.voters or self.entries.conf_changes()
        return not self.snapshot.is_empty() and not has_members

    def find_term(self, index: int) -> int | None:
        if self.start.index < index <= self.last_index:
            return self.entries[index - self.start.index - 1].term
        return None

    def find_member_ids(self) -> set[int]:
        changes = [ConfChange.FromString(entry.data) for entry in self.entries.conf_changes()]
        return {self.member_id, *self.snapshot.conf_state.voters, *(change.node_id for change in changes)}

    def lacks_last_write(self, database: DatabaseFacts) -> bool:
        """Return whether no entry up to the database's index has the key and the value of its last write."""
        newest = database.newest
        if newest is None:
            return False
        if not newest.key:  # the mark of --bump-revision
            return True
        key, value = PutRequest(key=newest.key).SerializeToString(), PutRequest(value=newest.value).SerializeToString()
        applied = (entry.data for entry in reversed(self.entries) if entry.index <= database.index)
        return not any(key in data and value in data for data in applied)


@dataclass(slots=True, kw_only=True)
class RepairFacts:
    """What the rows of repairs.py need beside the state of the files."""

    record: RepairRecord = field(default_factory=RepairRecord)
    record_error: str = ""
    is_suspect: bool = False  # the store is still the file that the last run found corrupt
    is_accepted: bool = False  # by an operator
    # A member takes these from its flags and its start. Offline commands assume the usual.
    is_on: bool = True
    obstacle: str = ""  # to any change of files
    may_replace: bool = False  # by --auto-join
    is_store_new: bool = False  # this start has repaired it
    # These are read only if there is a sign of a fault.
    local: LocalMember | None = None
    snapshot_roster: Roster = Roster()
    may_lack_volume: bool = False
    rebuild_index: int | None = None  # the snapshot after which the log can rebuild the store: 0 for none
    room_error: str = ""  # why the disk cannot take a rebuilt store
    unneeded_segments: list[Path] = field(default_factory=list)  # without them, a corrupt log is intact
    # The peers' answers; None until they are asked.
    donors: list[PeerFacts] | None = None
    voters: list[PeerFacts] | None = None
    acknowledged_index: int = 0  # by this member, as a leader's heartbeat says


@dataclass(slots=True, kw_only=True)
class Facts:
    data_dir: DataDir
    database: DatabaseFacts  # `snap/db`, or the store of a release before 0.5
    log: LogFacts
    ambiguity: str = ""  # why another file may be the database
    received: DatabaseFacts | None = None  # the `.snap.db` of `log.snapshot`, if `database` is behind that
    imported: DatabaseFacts | None = None  # `db.imported`, if `database` is absent
    unlinked_store: Path | None = None  # see `find_unlinked_store`
    is_import_of_log: bool = False  # `imported` is provably the file that this log continues
    snap_files: list[Path] = field(default_factory=list)  # all `.snap` and `.snap.db`
    unrecorded: list[Path] = field(default_factory=list)  # `.snap` files after the last one that the log records
    unrecorded_snapshot: Snapshot = field(default_factory=Snapshot)  # the newest readable one of them
    has_unused_log: bool = False  # in `member/wal`, although --wal-dir names another place
    auto_join_cluster_id: int = 0
    store_file: Path | None = None  # see `find_store_file`
    fingerprint: Fingerprint = Fingerprint()
    damage: StorageError | None = None  # that an attempt to start has found in a database
    repair: RepairFacts = field(default_factory=RepairFacts)

    @property
    def needs_upgrade(self) -> bool:
        """Whether the database is an intact store that no member may serve yet (server.upgrade)."""
        store = self.database
        return store.is_intact and not store.is_bolt and not (store.has_checksums and store.path == self.data_dir.db)
