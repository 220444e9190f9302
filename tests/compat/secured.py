"""A cluster with TLS and authentication whose members change their programs, and a load that checks its writes.

A program is a version of Go's etcd ("3.6.18"), or ours with a value of --behave-as ("auto", "3.6").
"""

import json
import shutil
import threading
import urllib.request
from contextlib import ExitStack, contextmanager, suppress

from etcdkit.base.behavior import BEHAVE_AS_CHOICES
from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.method import Method
from etcdkit.client.rpc.request import watch_request
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.export_data_dir import export_data_dir
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

# One attempt. What fails in this time is tried again, until PATIENCE_SECONDS are over.
ATTEMPT_SECONDS = 10.0
PAUSE_SECONDS = 0.1


def binary_of(program):
    return ours_binary("etcd") if program in BEHAVE_AS_CHOICES else go_etcd(program) / "etcd"


class SecuredCluster:
    """Use it in a `with` block. Each method returns when its effect can be seen."""

    def __init__(self, folder, flags=(), go_flags=()):
        self._folder = folder
        self._flags = flags
        self._go_flags = go_flags
        self._ids = {}  # by member
        self._stack = ExitStack()

    def __enter__(self):
        return self

    def __exit__(self, *exc_info):
        self._stack.close()

    def found(self, programs):
        self._cluster = start_etcd_cluster(
            self._folder,
            len(programs),
            binaries=[binary_of(program) for program in programs],
            own_flags=[self._flags_of(program) for program in programs],
            tls=True,
            password="root",
        )
        self.members = self._cluster.members
        for member in self.members:
            self._stack.callback(member.kill)
        for member in self.members:
            self._ids[member] = self.ask(member, lambda client: client.kv.get(b"k")).header.member_id
        self.wait_version(min(program.replace("auto", "3.5")[:3] for program in programs))
        return self.members

    # -- processes

    def _flags_of(self, program):
        # 3.5 has only the names with the prefix, 3.7 only those without it.
        prefix = "--experimental-" if program.startswith("3.5.") else "--"
        return [
            f"{prefix}corrupt-check-time=1s",
            f"{prefix}downgrade-check-time=500ms",
            f"{prefix}initial-corrupt-check" if prefix != "--" else "--feature-gates=InitialCorruptCheck=true",
            "--strict-reconfig-check=false",
            *([f"--behave-as={program}"] if program in BEHAVE_AS_CHOICES else self._go_flags),
            *self._flags,
        ]

    def _start(self, member, program):
        """Start a process, and do not wait. Go's etcd gets an export of our directory."""
        if member.is_ours and program not in BEHAVE_AS_CHOICES:
            old = member.data_dir.rename(member.data_dir.with_suffix(".old"))
            export_data_dir(DataDir(old), member.data_dir)
            shutil.rmtree(old)
        member.initial_cluster = self._cluster.list_peers()
        flags = ["--initial-cluster-state=existing", *self._flags_of(program)]
        member.restart(binary=binary_of(program), flags=flags, wait=False)

    def replace(self, member, program, *, kill=False):
        (member.kill if kill else member.stop)()
        self._start(member, program)
        self.ask(member, lambda client: client.kv.get(b"k"))

    # -- requests

    def connect(self, members, timeout=ATTEMPT_SECONDS):
        return self._cluster.client(*members, timeout=timeout)

    def wait(self, what, condition):
        """Return the first true result of `condition`. Its errors count as false; a dead member fails the test."""

        def look():
            for member in self.members:
                member.check_alive()
            return condition()

        return wait_until(look, what, ignoring=(EtcdError, OSError), pause_seconds=PAUSE_SECONDS)

    def ask(self, member, request, *, done=None):
        """Repeat a request until it succeeds. `done`: the error that says that an earlier attempt had its effect."""

        def attempt():
            try:
                with self.connect([member]) as client:
                    return [request(client)]
            except EtcdError as error:
                if done is None or not error.text.endswith(done):
                    raise
                return [None]

        return self.wait(f"an answer of {member.name}", attempt)[0]

    def versions(self, member):
        def read():
            url = f"{member.client_url}/version"
            with urllib.request.urlopen(url, context=self._cluster.tls.context(), timeout=ATTEMPT_SECONDS) as page:
                return json.load(page)

        return self.wait(f"the versions of {member.name}", read)

    def status(self, member):
        return self.ask(member, lambda client: client.maintenance.status())

    def wait_version(self, name):
        """Wait until all members have this cluster version, and a store of it."""

        def has_it(member):
            versions = self.versions(member)
            return versions["etcdcluster"] == versions.get("storage", f"{name}.0") == f"{name}.0"

        self.wait(f"version {name}", lambda: all(map(has_it, self.members)))

    def let_lead(self, target):
        def leads():
            leader_id = self.status(target).leader
            for member in self.members:
                if self._ids[member] == leader_id != self._ids[target]:
                    with self.connect([member]) as client:
                        client.maintenance.move_leader(self._ids[target])
            return leader_id == self._ids[target]

        self.wait(f"{target.name} as the leader", leads)

    def join(self, program, *, through):
        """Add a learner, and promote it through this member."""
        member = self._cluster.new_member()
        self._stack.callback(member.kill)
        adding = call("Cluster/MemberAdd", pb.MemberAddRequest(peerURLs=[member.peer_url], isLearner=True))
        self.ask(through, adding, done="Peer URLs already exists")
        for other in self.members:  # whichever the newcomer asks must know it
            listed = self.ask(other, lambda client: client.cluster.member_list()).members
        self._ids[member] = next(each.ID for each in listed if member.peer_url in each.peerURLs)
        self.members.append(member)
        self._start(member, program)
        self.versions(member)  # it serves
        self.ask(through, lambda client: client.cluster.member_promote(self._ids[member]), done="a learner member")
        self.ask(member, lambda client: client.kv.get(b"k"))
        return member

    def remove(self, member, *, through):
        self.members.remove(member)
        self.ask(through, lambda client: client.cluster.member_remove(self._ids[member]), done="member not found")
        member.running.process.wait(PATIENCE_SECONDS)

    def wait_equal(self):
        """Wait until Hash, HashKV and the member list are the same on all members. No alarm may be raised."""

        def look(client):
            client.kv.get(b"k")
            assert not client.maintenance.alarms().alarms
            members = sorted(each.SerializeToString() for each in client.cluster.member_list().members)
            whole = call("Maintenance/Hash", pb.HashRequest(), pb.HashResponse)(client)
            return whole.hash, client.maintenance.hash_kv().hash, tuple(members)

        self.wait("equal hashes", lambda: len({self.ask(member, look) for member in self.members}) == 1)


def call(name, request, response_type=pb.AuthEnableResponse):
    """Return the function that sends this request with a client. By default, only the response's header is read."""
    return lambda client: client.call(
        Method(f"/etcdserverpb.{name}".encode(), response_type, repeatable=False), request
    )


class Load:
    """Puts new keys through all members, and watches them with one watch, until `check`."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._members = list(cluster.members)
        self._acknowledged = {}  # key -> revision
        self._events = []  # (key, revision)
        self._is_over = threading.Event()
        self._is_running = threading.Event()
        self._is_running.set()
        self._first = cluster.ask(cluster.members[0], lambda client: client.kv.get(b"k")).header.revision + 1
        self._threads = [threading.Thread(target=work, daemon=True) for work in (self._write, self._watch)]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *exc_info):
        self._is_over.set()
        for thread in self._threads:
            thread.join(PATIENCE_SECONDS)

    def _write(self):
        clients = [self._cluster.connect([member], timeout=2.0) for member in self._members]
        number = 0
        while not self._is_over.wait(PAUSE_SECONDS / 2):
            number += 1
            key = b"load/%d" % number
            try:
                if self._is_running.is_set():
                    self._acknowledged[key] = clients[number % len(clients)].kv.put(key, b"v").header.revision
            except EtcdError:  # its member is down; the write may have happened or not
                continue
        for client in clients:
            client.close()

    def _watch(self):
        """The client resumes the watch by itself. It gives up if several members in a row have forgotten its token."""
        while not self._is_over.wait(PAUSE_SECONDS):
            start = self._events[-1][1] + 1 if self._events else self._first
            request = watch_request(b"load/", prefix=True, start_revision=start)
            with suppress(EtcdError), self._cluster.connect(self._members) as client, client.watch(request) as watcher:
                while not self._is_over.is_set():
                    with suppress(TimeoutError):
                        self._events += [(each.kv.key, each.kv.mod_revision) for each in watcher.read(0.5).events]

    def wait_writes(self):
        wanted = len(self._acknowledged) + 3
        self._cluster.wait("acknowledged writes", lambda: len(self._acknowledged) >= wanted)

    @contextmanager
    def paused(self):
        self._is_running.clear()
        yield
        self._is_running.set()

    def check(self):
        """All members have the same data and each acknowledged write, and the watch has had each write once."""
        cluster = self._cluster
        self.wait_writes()
        with self.paused():
            cluster.wait_equal()
            acknowledged = set(self._acknowledged.copy().items())
            found = cluster.ask(cluster.members[0], lambda client: client.kv.get(b"load/", prefix=True))
            stored = sorted(((kv.key, kv.mod_revision) for kv in found.kvs), key=lambda write: write[1])
            assert acknowledged <= set(stored)
            cluster.wait("the watch", lambda: len(self._events) >= len(stored) or not self._threads[1].is_alive())
            assert self._events[: len(stored)] == stored
