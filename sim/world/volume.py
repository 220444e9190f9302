"""A host's data directory, as a start sees it: a disk or none, and the small files beside it.

A restore writes what the real one does, but at once. tests/unit/server/bootstrap interrupts the real files' rewrite.
"""

from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from etcdkit.embed.start.facts import StartFacts
from etcdkit.embed.start.tickets import Tickets
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.raft_values import ConfState, Snapshot
from etcdkit.server.bootstrap.former_members import FormerMembers
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.restore_record import RestoreRecord
from etcdkit.server.bootstrap.revision_bump import make_bump_records
from etcdkit.server.datadir.facts import RESTORE_TERM, DatabaseFacts, Facts, LogFacts, State
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.local_member import load_v2store, replay_changes
from etcdkit.server.datadir.record import RepairRecord
from etcdkit.server.datadir.store_id import IdFile
from etcdkit.state.members import Member
from etcdkit.state.members.membership import make_v2store, read_members
from etcdkit.storage.schema import buckets, meta, records
from etcdkit.storage.schema.revisions import decode_revision, encode_revision
from etcdkit.storage.wal import WalSnapshot
from sim.world.backend import Database
from sim.world.disk import Disk, fresh_disk

# No file is read there. The decisions only name it in their texts.
DATA_DIR: Final = DataDir(Path("/simulated"))
STORE_ID: Final = b"5" * 32
# The only write of every backup.
BACKUP_KEY: Final = KeyValue(key=b"backup", value=b"kept", create_revision=2, mod_revision=2, version=1)


@dataclass(kw_only=True, eq=False)
class Volume:
    disk: Disk | None = None
    cluster: NewCluster | None = None  # with which the disk began
    is_corrupt: bool = False  # the store
    is_log_corrupt: bool = False
    is_force_refused: bool = False
    tickets: Tickets = field(default_factory=Tickets)
    repair_record: RepairRecord = field(default_factory=RepairRecord)
    restore_record: RestoreRecord | None = None
    former_members: FormerMembers = field(default_factory=FormerMembers)

    def write_restore(self, cluster: NewCluster, revision: int) -> None:
        """Write the backup, with these members, and bumped to `revision`."""
        index, conf_state = len(cluster.members), ConfState([member.id for member in cluster.members])
        snapshot = Snapshot(make_v2store(cluster.members, (), "").dump(), index, RESTORE_TERM, conf_state)
        disk = fresh_disk(cluster.entries(), cluster.hard_state(), WalSnapshot(index, RESTORE_TERM, conf_state))
        disk.cluster_id, disk.snapshots[index] = cluster.cluster_id, snapshot
        tables = disk.database.tables
        tables[buckets.KEY][encode_revision(BACKUP_KEY.mod_revision, 0)] = BACKUP_KEY.SerializeToString()
        for bucket, (key, value) in make_bump_records(revision).items():
            tables[bucket][key] = value
        tables[buckets.META][meta.CONSISTENT_INDEX] = meta.encode_u64(index)
        tables[buckets.META][meta.TERM] = meta.encode_u64(RESTORE_TERM)
        tables[buckets.META][meta.CONF_STATE] = meta.encode_conf_state(conf_state)
        for member in cluster.members:
            tables[buckets.MEMBERS][records.encode_member_id(member.id)] = member.to_json().encode()
        self.disk, self.cluster = disk, cluster

    def inspect(self) -> StartFacts:
        """Return what `start.facts.read_facts` would, before the flags."""
        files = Facts(data_dir=DATA_DIR, database=DatabaseFacts(path=DATA_DIR.db), log=LogFacts())
        files.repair.record, files.auto_join_cluster_id = self.repair_record, self.tickets.cluster_id
        facts, disk, cluster = StartFacts(files=files), self.disk, self.cluster
        if disk is None or cluster is None:
            return facts
        facts.tickets, facts.is_force_refused = self.tickets, self.is_force_refused
        if self.is_log_corrupt:
            files.log, files.database = LogFacts(state=State.CORRUPT, error="corrupt"), _read_store(disk.database)
            return facts
        files.log, files.database = _read_log(disk, cluster), _read_store(disk.database)
        start = files.log.snapshot.index
        if start in disk.received and (self.is_corrupt or files.database.index < start):
            files.received = _read_store(Database(disk.received[start]))
        if self.is_corrupt:
            files.database = DatabaseFacts(path=DATA_DIR.db, state=State.CORRUPT, store_id=STORE_ID, error="corrupt")
            files.repair.rebuild_index = None if disk.snapshots or disk.received else 0
        members = read_members(load_v2store(files.log))
        files.repair.local = replay_changes(files.log, members, files.log.entries.conf_changes())
        if files.log.is_just_restored and files.database.is_intact:
            facts.restored_members = cluster.members
            if self.restore_record and self.restore_record.describes(files):
                facts.restore = self.restore_record
        return facts

    def list_served(self) -> set[int]:
        """Return the members whose client URLs the store has."""
        members = map(Member.from_json, self.disk.database.tables[buckets.MEMBERS].values() if self.disk else ())
        return {member.id for member in members if member.client_urls}


def _read_log(disk: Disk, cluster: NewCluster) -> LogFacts:
    snapshot = disk.find_start()
    contents = disk.open_log(snapshot).contents
    return LogFacts(
        state=State.INTACT,
        id_file=IdFile(STORE_ID),
        member_id=cluster.member_id,
        cluster_id=disk.cluster_id,
        hard_state=contents.hard_state,
        recorded=[each for each in disk.list_recorded() if each.index <= snapshot.index],
        snapshot=snapshot,
        start=WalSnapshot(snapshot.index, snapshot.term),
        entries=contents.entries,
    )


def _read_store(database: Database) -> DatabaseFacts:
    keys, notes = database.tables[buckets.KEY], database.tables[buckets.META]
    return DatabaseFacts(
        path=DATA_DIR.db,
        state=State.INTACT,
        has_checksums=True,
        store_id=STORE_ID,
        index=meta.decode_u64(notes.get(meta.CONSISTENT_INDEX)),
        term=meta.decode_u64(notes.get(meta.TERM)),
        revision=decode_revision(keys.keys()[-1])[0] if keys else 1,
    )
