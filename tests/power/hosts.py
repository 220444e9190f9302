"""Hosts that can lose power, each with one member and its disks, and the writes that they have acknowledged.

A cut kills the processes first, and then shuts the disks down. In the other order, a member could act on the errors of
its disk, which a host without power cannot do.
"""

import re
import shutil
import signal
import threading
from contextlib import closing
from typing import NamedTuple

from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.throwaway.process import OURS, Process
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.power.disk import Disk, run
from tests.support.harness import ForkedEtcd, free_port, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

# A short first election, because each cut needs one.
FLAGS = ("--heartbeat-interval=50", "--election-timeout=500")
# A request that is lost in an election is sent again after this time.
ATTEMPT_SECONDS = 2.0
# The one refusal that a cut may cause: a torn record at the end of the log, whose checksum one flipped bit explains.
FLIPPED_BIT = re.compile(r"crc mismatch in a record \(\w+\): \w+ is stored, \w+ computed\.")
TORN_RECORD = "repaired WAL file"
SELF_REPAIR = "self-repair:"


class Exited(Exception):
    """A member or a command has ended, or its host has no power."""


class ProcessGroup(ForkedEtcd):
    """A signal also reaches its children, which build new stores."""

    def __init__(self, command, log):
        log.touch()
        Process.__init__(self, command, log, is_small=False, is_group=True)


class Host:
    def __init__(self, site, name, ports, *, has_wal_disk):
        self.name = name
        self.disks = [Disk(site.folder / name)]
        self.data_dir = self.disks[0].path / "data"
        self.wal_dir = self.data_dir / "member/wal"
        self._wal_flags = []
        if has_wal_disk:
            self.wal_dir = site.folder / f"{name}-wal"
            self.disks.append(Disk(self.wal_dir))
            self._wal_flags = [f"--wal-dir={self.wal_dir}"]
        for disk in self.disks:
            disk.create()
        self.peer_url = f"http://127.0.0.1:{ports[1]}"
        self.flags = []
        self.has_power = True
        self.member = None  # the harness's view of the latest start
        self.process = None  # of the member, or of a command
        self._site = site
        self._ports = ports
        self._log = site.folder / f"{name}.log"
        self._log_start = 0

    def start(self):
        self.member = start_etcd(
            self._site.folder,
            binary=ours_binary("etcd"),
            name=self.name,
            client_port=self._ports[0],
            peer_port=self._ports[1],
            initial_cluster=self._site.list_peers(),
            data_dir=self.data_dir,
            flags=[*FLAGS, *self._wal_flags, *self._site.flags, *self.flags],
            fork=lambda command, _: self._spawn([OURS, *command[1:]]),
            wait=False,
        )

    def run_etcdutl(self, *words):
        if self._spawn([str(word) for word in (ours_binary("etcdutl"), *words)]).wait(PATIENCE_SECONDS):
            raise Exited(f"etcdutl has failed:\n{self.read_log()}")

    def restore(self, source, *flags):
        member = [f"--name={self.name}", f"--initial-advertise-peer-urls={self.peer_url}"]
        cluster = f"--initial-cluster={self._site.list_peers()}"
        folders = [f"--data-dir={self.data_dir}", *self._wal_flags]
        self.run_etcdutl("snapshot", "restore", source, *folders, *member, cluster, *flags)

    def remove_data(self):
        shutil.rmtree(self.data_dir, ignore_errors=True)
        for path in self.wal_dir.glob("*"):
            if path.is_file():
                path.unlink()

    def save_disks(self):
        return [disk.save("prepared") for disk in self.disks]

    def load_disks(self, images):
        for disk, image in zip(self.disks, images, strict=True):
            disk.load(image)

    def remount(self):
        for disk in self.disks:
            disk.remount()

    def _spawn(self, command):
        with self._site.lock:
            if not self.has_power:
                raise Exited(f"{self.name} has no power")
            assert self.process is None or self.process.poll() is not None
            self._log_start = self._log.stat().st_size if self._log.exists() else 0
            self.process = ProcessGroup(command, self._log)
        return self.process

    def stop(self):
        if self.process.poll() is None:
            self.member.stop()

    def kill(self):
        if self.process:
            self.process.kill()

    def read_log(self):
        """Return the output of the latest process."""
        with self._log.open("rb") as file:
            file.seek(self._log_start)
            return file.read().decode(errors="replace")

    def check_running(self):
        if (code := self.process.poll()) is not None:
            raise Exited(f"{self.name} has exited with {code}:\n{self.read_log()[-3000:]}")

    def wait_until(self, condition, what):
        """Wait for a true result; an EtcdError counts as false. Raise Exited if a member ends meanwhile."""

        def look():
            for host in self._site.hosts:
                if host.member and host.member.process is host.process and host.name not in self._site.stopped:
                    host.check_running()
            return condition()

        return wait_until(look, lambda: f"{what}:\n{self.read_log()[-3000:]}", ignoring=EtcdError, pause_seconds=0.02)

    def call(self, name, request, response_type, seconds=ATTEMPT_SECONDS):
        """Send the request until it succeeds."""

        def attempt():
            with closing(BlockingChannel(self.member.endpoint)) as channel:
                answer = channel.unary(b"/etcdserverpb." + name.encode(), request.SerializeToString(), timeout=seconds)
            return response_type.FromString(answer)

        return self.wait_until(attempt, f"{name} at {self.name}")

    def read_keys(self):
        return self.call("KV/Range", pb.RangeRequest(key=b"\0", range_end=b"\0"), pb.RangeResponse)


class Write(NamedTuple):
    value: bytes
    revision: int


class Site:
    def __init__(self, folder, size, rng, flags, *, has_wal_disk):
        folder.mkdir()
        self.folder = folder
        self.rng = rng
        self.flags = [*flags]
        self.lock = threading.Lock()  # A cut runs in the tracer's thread, and must not miss a process that starts.
        self.acknowledged = {}  # the Write of each key
        self.stopped = set()  # the names of the members that may be down
        self.hosts = [
            Host(self, f"m{number}", (free_port(), free_port()), has_wal_disk=has_wal_disk) for number in range(size)
        ]

    def list_peers(self):
        return ",".join(f"{host.name}={host.peer_url}" for host in self.hosts)

    def start(self, hosts=None):
        """Start the members, and wait until they serve."""
        for host in hosts or self.hosts:
            host.start()
            self.stopped.discard(host.name)
        for host in hosts or self.hosts:
            host.call("KV/Range", pb.RangeRequest(key=b"none"), pb.RangeResponse)

    def kill(self, hosts=None):
        for host in hosts or self.hosts:
            self.stopped.add(host.name)
            host.kill()

    def cut(self, hosts, flushed):
        with self.lock:
            for host in hosts:
                host.has_power = False
                if host.process:
                    host.process.send_signal(signal.SIGKILL)
            for host in hosts:
                for disk in host.disks:
                    disk.cut(flushed, self.rng)

    def restore_power(self):
        for host in self.hosts:
            if not host.has_power:
                self.kill([host])
                host.remount()
                host.has_power = True

    def put(self, host, count=1, value_bytes=100):
        for _ in range(count):
            key, value = self.rng.randbytes(8).hex().encode(), self.rng.randbytes(value_bytes)
            # One attempt that is applied late would change the revision. So the key is put only if it is absent.
            put = pb.TxnRequest()
            put.compare.add(key=key, target=pb.Compare.VERSION, version=0)
            put.success.add().request_put.CopyFrom(pb.PutRequest(key=key, value=value))
            if (response := host.call("KV/Txn", put, pb.TxnResponse)).succeeded:
                self.acknowledged[key] = Write(value, response.header.revision)

    def check_writes(self, hosts=None):
        """Each member has each acknowledged write at its revision, and all have the same hash."""
        hosts = hosts or self.hosts
        for host in hosts:
            found = host.read_keys()
            stored = {kv.key: Write(kv.value, kv.mod_revision) for kv in found.kvs}
            lost = [key for key, write in self.acknowledged.items() if stored.get(key) != write]
            assert not lost, f"{host.name} has lost {len(lost)} acknowledged writes, such as {lost[0]}"
        if len(hosts) > 1:
            hashes = hosts[0].wait_until(lambda: _hash_alike(hosts), "hashes of the same revisions")
            assert len(set(hashes)) == 1, f"the hashes differ: {hashes}"

    def close(self, keep_in=None):
        """End all. `keep_in` gets the logs and the images."""
        self.kill()
        for host in self.hosts:
            for disk in host.disks:
                disk.unmount()
        if keep_in:
            run("cp", "-a", self.folder, keep_in)
        shutil.rmtree(self.folder)


def _hash_alike(hosts):
    """Return the members' hashes; nothing if a write or a compaction came between them."""
    found = [host.call("Maintenance/HashKV", pb.HashKVRequest(), pb.HashKVResponse) for host in hosts]
    is_alike = len({(each.header.revision, each.compact_revision) for each in found}) == 1
    return is_alike and [each.hash for each in found]
