"""The operations that are cut at each of their syncs and renames. None of them names a place."""

import json
import os
import shutil
from collections import Counter

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.server.datadir.record import RecordFile
from tests.power.disk import run
from tests.power.hosts import SELF_REPAIR, TORN_RECORD, Exited
from tests.released import stored_data
from tests.released.archives import Archives
from tests.support.etcdctl import ctl
from tests.support.faults.repairs import CONFIRMED, INSTALLED, REBUILT
from tests.support.harness import start_etcd
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary
from tests.support.storage.stored import change_in_place, rewrite_as_old
from tools.releases import PREVIOUS

SHORT_LOG = ("--snapshot-count=10", "--experimental-snapshot-catchup-entries=5")


class Operation:
    """For each cut: `reset`, then `run` until the cut, then `check`. The places are those on the first host's disks."""

    size = 1
    flags = ()

    def __init__(self, site):
        self.site = site
        self.host = site.hosts[0]
        self.victims = site.hosts
        self.counts = Counter()
        self.prepare()
        site.kill()
        self._images = [host.save_disks() for host in site.hosts]
        self._acknowledged = dict(site.acknowledged)

    def prepare(self):
        """Write what the disks hold before the operation."""

    def reset(self):
        self.site.kill()
        for host, images in zip(self.site.hosts, self._images, strict=True):
            host.load_disks(images)
        self.site.acknowledged = dict(self._acknowledged)

    def run(self):
        self.site.start()
        self.site.put(self.host)

    def check(self, *, is_finished):
        """The members start with their usual flags, have all writes, and accept another."""
        self.site.start(self.victims)
        self.site.put(self.host)
        self.site.check_writes()

    def check_no_repair(self):
        assert SELF_REPAIR not in self.host.read_log(), "a power cut has caused a self-repair"


class FirstStart(Operation):
    def check(self, *, is_finished):
        super().check(is_finished=is_finished)
        self.check_no_repair()


class Founding(FirstStart):
    size = 3


class InterruptedFounder(Founding):
    """The other founders keep running."""

    def __init__(self, site):
        super().__init__(site)
        self.victims = [self.host]


class AutoJoinFounding(Founding):
    flags = ("--auto-join",)


class Upgrade(Operation):
    """The first start on the files of a killed member of an earlier release."""

    flags = (*stored_data.FLAGS, stored_data.OPEN_V2)
    release = "etcdkit-0.3.0"  # the last one without checksums

    def prepare(self):
        files = Archives(self.site.folder.parent).unpack(self.release)
        self._expected = json.loads((files / "expected.json").read_text())["killed.etcd"]
        run("cp", "-a", files / "killed.etcd", self.host.data_dir)

    def run(self):
        self.host.start()
        self.site.stopped.clear()
        login = pb.AuthenticateRequest(name=b"root", password=stored_data.PASSWORD.encode())
        self.host.call("Auth/Authenticate", login, pb.AuthenticateResponse)

    def check(self, *, is_finished):
        self.run()
        assert stored_data.read_state(self.host.member) == self._expected
        self.check_no_repair()


class Conversion(Upgrade):
    """The same, with a store in the format of LMDB 1.0."""

    def prepare(self):
        super().prepare()
        [store] = self.host.data_dir.glob("member/store/*/data.mdb")
        rewrite_as_old(store, lmdb_version=1)


class RecordMerge(Upgrade):
    """The same, with the record of a repair in two files."""

    release = "etcdkit-1.1.0"

    def prepare(self):
        super().prepare()
        records = Archives(self.site.folder.parent).unpack(f"{self.release}-repairs")
        shutil.copytree(records / "repaired", self.host.data_dir / "member", dirs_exist_ok=True)

    def check(self, *, is_finished):
        super().check(is_finished=is_finished)
        member = self.host.data_dir / "member"
        assert RecordFile(member).load().repairs_total == 1, "the record has lost its repair"
        assert not (member / "self-repair-details.json").exists()


class LatestUpgrade(Upgrade):
    release = f"etcdkit-{PREVIOUS}"


class Import(FirstStart):
    """The first start on the files of upstream."""

    def prepare(self):
        site, host = self.site, self.host
        binary, port = reference_binary("etcd"), int(host.peer_url.rpartition(":")[2])
        with start_etcd(site.folder, binary=binary, name=host.name, peer_port=port, data_dir=host.data_dir) as upstream:
            host.member, host.process = upstream, None
            site.put(host, 30)


class NewSegment(FirstStart):
    """The WAL fills its segments, and the member takes a snapshot."""

    def prepare(self):
        self.site.start()
        self.site.put(self.host, 3)

    def reset(self):
        super().reset()
        self.site.start()

    def run(self):
        while len(list(self.host.wal_dir.glob("*.wal"))) < 2:
            self.site.put(self.host, value_bytes=1_400_000)
        self.site.put(self.host)


class Snapshot(NewSegment):
    """The member writes a `.snap` file."""

    flags = SHORT_LOG

    def run(self):
        self.site.put(self.host, 6)
        self.host.wait_until(lambda: "saved snapshot" in self.host.read_log(), "a snapshot")


class Compaction(FirstStart):
    flags = ("--experimental-compaction-batch-limit=50", "--backend-batch-limit=50")

    def prepare(self):
        self.site.start()
        for _ in range(3):
            overwrite = pb.TxnRequest()
            for number in range(100):
                overwrite.success.add().request_put.CopyFrom(pb.PutRequest(key=b"%d" % number, value=bytes(3000)))
            self.host.call("KV/Txn", overwrite, pb.TxnResponse)
        self.site.put(self.host, 3)
        self.revision = self.host.read_keys().header.revision

    def reset(self):
        super().reset()
        self.site.start()

    def compact(self):
        request = pb.CompactionRequest(revision=self.revision, physical=True)
        self.host.call("KV/Compact", request, pb.CompactionResponse, PATIENCE_SECONDS)

    def run(self):
        self.site.put(self.host)
        self.compact()

    def check(self, *, is_finished):
        super().check(is_finished=is_finished)
        assert sum(kv.version == 3 for kv in self.host.read_keys().kvs) == 100, "a compaction has removed a current key"
        hashed = self.host.call("Maintenance/HashKV", pb.HashKVRequest(), pb.HashKVResponse)
        assert not is_finished or hashed.compact_revision == self.revision, "an acknowledged compaction is undone"


class Defragmentation(Compaction):
    def prepare(self):
        super().prepare()
        self.compact()
        self._store = self.host.data_dir / "member/snap/db"
        self._old_bytes = self._store.stat().st_size

    def run(self):
        self.site.put(self.host)
        self.host.call("Maintenance/Defragment", pb.DefragmentRequest(), pb.DefragmentResponse, PATIENCE_SECONDS)

    def check(self, *, is_finished):
        is_smaller = self._store.stat().st_size < self._old_bytes
        assert is_smaller or not is_finished, "an acknowledged defragmentation is undone"
        super().check(is_finished=True)


class OfflineDefragmentation(Defragmentation):
    def reset(self):
        Operation.reset(self)

    def run(self):
        self.host.run_etcdutl("defrag", f"--data-dir={self.host.data_dir}")


class TornRecord(FirstStart):
    """A start cuts a torn record off the log."""

    def prepare(self):
        self.site.start()
        self.site.put(self.host, 3)
        self.site.kill()
        [segment] = self.host.wal_dir.glob("*.wal")
        with segment.open("r+b") as file:
            file.seek(8192)
            file.write(b"the second page of a write, whose first page is lost")

    def run(self):
        super().run()
        assert TORN_RECORD in self.host.read_log()


class Rebuild(Operation):
    """A single member rebuilds its corrupt store from its log."""

    def prepare(self):
        self.site.start()
        self.site.put(self.host, 30)
        self.host.stop()
        os.truncate(self.host.data_dir / "member/snap/db", 10_000)

    def run(self):
        super().run()
        assert REBUILT in self.host.read_log()


class InCluster(Operation):
    """An operation of one member, whose peers keep running."""

    size = 3

    def __init__(self, site):
        super().__init__(site)
        self.victims = [self.host]
        site.start()

    def run(self):
        self.site.start(self.victims)
        self.site.put(self.host)


class Joining(InCluster):
    """The first start of a member that was added."""

    flags = ("--strict-reconfig-check=false",)

    def reset(self):
        site, peer = self.site, self.site.hosts[1]
        member_id = self.host.read_keys().header.member_id
        site.kill(self.victims)
        site.put(peer)  # The peers have a leader.
        peer.call(
            "Cluster/MemberRemove", pb.MemberRemoveRequest(ID=member_id), pb.MemberRemoveResponse, PATIENCE_SECONDS
        )
        request = pb.MemberAddRequest(peerURLs=[self.host.peer_url.encode()])
        peer.call("Cluster/MemberAdd", request, pb.MemberAddResponse, PATIENCE_SECONDS)
        site.check_writes(site.hosts[1:])  # Both have applied that.
        self.host.load_disks(self._images[0])
        self.host.flags = ["--initial-cluster-state=existing"]


class Installation(InCluster):
    """A follower installs the leader's snapshot."""

    flags = SHORT_LOG

    def reset(self):
        self.site.kill(self.victims)
        # The log in memory is compacted after each 100 entries.
        self.site.put(self.site.hosts[1], 110, value_bytes=1)

    def run(self):
        super().run()
        assert "applied snapshot" in self.host.read_log()


class Repair(InCluster):
    """A follower replaces its corrupt store by a peer's."""

    flags = SHORT_LOG

    def reset(self):
        self.site.put(self.host, 12)
        self.host.wait_until(lambda: not (self.host.data_dir / "member/corrupt").exists(), "the last repair's end")
        self.site.kill(self.victims)
        member = self.host.data_dir / "member"
        os.truncate(member / "snap/db", 10_000)
        (member / "snap/db.imported").write_text("old")  # With this sign of an import, it does not rely on its log.
        (member / "allow-repairs").touch()
        self.host.remount()

    def run(self):
        self.site.start(self.victims)
        self.host.wait_until(lambda: CONFIRMED in self.host.read_log(), "the confirmation")
        assert INSTALLED in self.host.read_log()


class Replacement(InCluster):
    """A member with a corrupt log moves its files aside, and joins under a new ID."""

    flags = ("--auto-join",)

    def reset(self):
        self.site.put(self.host, 3)
        self.host.stop()
        self.site.kill(self.victims)
        member = self.host.data_dir / "member"
        [segment] = self.host.wal_dir.glob("*.wal")
        value = [*self.site.acknowledged.values()][-2].value
        self._corrupt_value = value[::-1]
        change_in_place(segment, value, self._corrupt_value)
        for earlier in member.glob("lost-*"):
            shutil.rmtree(earlier)
        (member / "allow-repairs").touch()
        self.host.remount()

    def run(self):
        super().run()
        assert list(self.host.data_dir.glob("member/lost-*"))

    def check(self, *, is_finished):
        super().check(is_finished=is_finished)
        kept = self.host.data_dir.glob("member/lost-*/wal/*.wal")
        assert any(self._corrupt_value in segment.read_bytes() for segment in kept), "the old log is not kept"


class Restore(Operation):
    """`etcdutl snapshot restore`. If it is interrupted, the operator removes its directory, and repeats it."""

    def prepare(self):
        self.site.start()
        self.site.put(self.host, 30)
        self._backup = self.site.folder / "backup.db"
        assert ctl(self.host.member.endpoint, "snapshot", "save", str(self._backup)).returncode == 0
        self.site.kill()
        self.host.remove_data()

    def run(self):
        self.host.restore(self._backup)

    def check(self, *, is_finished):
        if not is_finished and not self._serves_any_key():
            self.site.kill()
            self.host.remove_data()
            self.host.restore(self._backup)
            self.counts["repeated restores"] += 1
        self.site.kill()
        super().check(is_finished=is_finished)
        assert self.host.read_keys().header.revision > 1_000_000_000, "the revision is not bumped"

    def _serves_any_key(self):
        """A unit starts the member after the cut. It may refuse, but must not serve a part of the backup."""
        try:
            self.site.start()
        except Exited:
            assert "Traceback" not in self.host.read_log(), self.host.read_log()
            return False
        return bool(self.host.read_keys().kvs)


class RestoredStart(Restore):
    """The first start after a restore, which raises the revision and imports the store."""

    def prepare(self):
        super().prepare()
        self.host.restore(self._backup)

    def run(self):
        Operation.run(self)

    def check(self, *, is_finished):
        super().check(is_finished=True)


OPERATIONS = {
    "first-start": FirstStart,
    "first-start-three": Founding,
    "first-start-one-of-three": InterruptedFounder,
    "first-start-auto-join": AutoJoinFounding,
    "first-start-added": Joining,
    "upgrade-0.3.0": Upgrade,
    "upgrade-lmdb-1": Conversion,
    "upgrade-repair-record": RecordMerge,
    "upgrade-previous": LatestUpgrade,
    "upgrade-upstream": Import,
    "new-segment": NewSegment,
    "snapshot": Snapshot,
    "compaction": Compaction,
    "defragmentation": Defragmentation,
    "defragmentation-offline": OfflineDefragmentation,
    "installation": Installation,
    "repair-torn-record": TornRecord,
    "repair-from-log": Rebuild,
    "repair-from-peer": Repair,
    "repair-by-replacement": Replacement,
    "restore": Restore,
    "restore-first-start": RestoredStart,
}
