"""A cluster with TLS and authentication whose members change their programs, and a load that checks its writes.

A program is a version of Go's etcd ("3.6.17"), or ours with a value of --behave-as ("auto", "3.6").
"""

from __future__ import annotations

import json
import shutil
import ssl
import subprocess
import threading
import time
import urllib.request
from contextlib import contextmanager, suppress

from etcdkit.base.behavior import BEHAVE_AS_CHOICES
from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.method import Method
from etcdkit.client.rpc.request import watch_request
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.server.repair.data_dir import DataDir
from etcdkit.server.repair.export_data_dir import export_data_dir
from tests.certificates import Authority
from tests.clients.machine import go_etcd
from tests.ours import ours_binary
from tests.patience import PATIENCE_SECONDS
from tests.reference import ForkedEtcd, clean_environment, free_port

ROOT = b"root"
# One attempt. What fails in this time is tried again, until PATIENCE_SECONDS are over.
ATTEMPT_SECONDS = 10.0
PAUSE_SECONDS = 0.1


class Member:
    def __init__(self, folder, name):
        self.name = name
        self.client_url = f"https://127.0.0.1:{free_port()}"
        self.peer_url = f"https://127.0.0.1:{free_port()}"
        self.data_dir = folder / f"{name}.etcd"
        self.log_path = folder / f"{name}.log"
        self.process = None
        self.is_ours = False
        self.id = 0

    def stop(self, *, kill=False):
        if self.process is not None and self.process.poll() is None:
            (self.process.kill if kill else self.process.terminate)()
            self.process.wait(PATIENCE_SECONDS)
        self.process = None

    def count(self, text):
        """Return how often its log has this text."""
        return self.log_path.read_text(errors="replace").count(text)


class SecuredCluster:
    """Use it in a `with` block. Each method returns when its effect can be seen."""

    def __init__(self, folder, flags=(), go_flags=()):
        self.members = []
        self._folder = folder
        self._go_flags = go_flags
        self._started = []
        self._user = b""
        authority = Authority(folder, "ca")
        pair = authority.issue("member")
        self._tls = ssl.create_default_context(cafile=authority.cert)
        self._http_tls = ssl.create_default_context(cafile=authority.cert)  # the other one offers HTTP/2
        self._flags = [
            *pair.flags(),
            *pair.flags("peer-"),
            "--peer-client-cert-auth",
            f"--peer-trusted-ca-file={authority.cert}",
            "--bcrypt-cost=4",
            "--strict-reconfig-check=false",
            *flags,
        ]

    def __enter__(self):
        return self

    def __exit__(self, *exc_info):
        for member in self._started:
            member.stop(kill=True)

    def found(self, programs):
        self.members = [Member(self._folder, f"m{at}") for at in range(len(programs))]
        for member, program in zip(self.members, programs, strict=True):
            self.start(member, program, state="new")
        for member in self.members:
            member.id = self.ask(member, lambda client: client.kv.get(b"k")).header.member_id
        self.wait_version(min(program.replace("auto", "3.5")[:3] for program in programs))
        for name, request in (
            ("UserAdd", pb.AuthUserAddRequest(name=ROOT, password=ROOT)),
            ("RoleAdd", pb.AuthRoleAddRequest(name=ROOT)),
            ("UserGrantRole", pb.AuthUserGrantRoleRequest(user=ROOT, role=ROOT)),
            ("AuthEnable", pb.AuthEnableRequest()),
        ):
            self._user = ROOT if name == "AuthEnable" else b""
            self.ask(self.members[0], call(f"Auth/{name}", request, pb.AuthEnableResponse), done="already exists")
        return self.members

    # -- processes

    def start(self, member, program, *, state="existing"):
        """Start a process, and do not wait. Go's etcd gets an export of our directory."""
        is_ours = program in BEHAVE_AS_CHOICES
        if member.is_ours and not is_ours:
            old = member.data_dir.rename(member.data_dir.with_suffix(".old"))
            export_data_dir(DataDir(old), member.data_dir)
            shutil.rmtree(old)
        member.is_ours = is_ours
        # 3.5 has only the names with the prefix, 3.7 only those without it.
        prefix = "--experimental-" if program.startswith("3.5.") else "--"
        command = [
            str(ours_binary("etcd") if is_ours else go_etcd(program) / "etcd"),
            f"--name={member.name}",
            f"--data-dir={member.data_dir}",
            f"--listen-client-urls={member.client_url}",
            f"--advertise-client-urls={member.client_url}",
            f"--listen-peer-urls={member.peer_url}",
            f"--initial-advertise-peer-urls={member.peer_url}",
            f"--initial-cluster={','.join(f'{each.name}={each.peer_url}' for each in self.members)}",
            f"--initial-cluster-state={state}",
            f"{prefix}corrupt-check-time=1s",
            f"{prefix}downgrade-check-time=500ms",
            f"{prefix}initial-corrupt-check" if prefix != "--" else "--feature-gates=InitialCorruptCheck=true",
            *([f"--behave-as={program}"] if is_ours else self._go_flags),
            *self._flags,
        ]
        if is_ours:
            member.process = ForkedEtcd(command, member.log_path)
        else:
            with member.log_path.open("ab") as log:
                member.process = subprocess.Popen(command, stdout=log, stderr=log, env=clean_environment())
        self._started.append(member)

    def replace(self, member, program, *, kill=False):
        member.stop(kill=kill)
        self.start(member, program)
        self.ask(member, lambda client: client.kv.get(b"k"))

    # -- requests

    def connect(self, members, timeout=ATTEMPT_SECONDS):
        urls = [member.client_url for member in members]
        return RpcClient(urls, ssl_context=self._tls, user=self._user, password=self._user, command_timeout=timeout)

    def wait(self, what, condition):
        """Return the first true result of `condition`. Its errors count as false; a dead member fails the test."""
        deadline, last = time.monotonic() + PATIENCE_SECONDS, None
        while time.monotonic() < deadline:
            for member in self.members:
                is_alive = member.process is None or member.process.poll() is None
                assert is_alive, f"{member.name} has ended:\n{member.log_path.read_text()[-3000:]}"
            try:
                if last := condition():
                    return last
            except (EtcdError, OSError) as error:
                last = error
            time.sleep(PAUSE_SECONDS)
        raise AssertionError(f"waited in vain for {what}: {last!r}")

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
            with urllib.request.urlopen(url, context=self._http_tls, timeout=ATTEMPT_SECONDS) as page:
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
                if member.id == leader_id != target.id:
                    with self.connect([member]) as client:
                        client.maintenance.move_leader(target.id)
            return leader_id == target.id

        self.wait(f"{target.name} as the leader", leads)

    def join(self, program, *, through):
        """Add a learner, and promote it through this member."""
        member = Member(self._folder, f"new{len(self._started)}")
        adding = call("Cluster/MemberAdd", pb.MemberAddRequest(peerURLs=[member.peer_url], isLearner=True))
        self.ask(through, adding, done="Peer URLs already exists")
        for other in self.members:  # whichever the newcomer asks must know it
            listed = self.ask(other, lambda client: client.cluster.member_list()).members
        member.id = next(each.ID for each in listed if member.peer_url in each.peerURLs)
        self.members.append(member)
        self.start(member, program)
        self.versions(member)  # it serves
        self.ask(through, lambda client: client.cluster.member_promote(member.id), done="a learner member")
        self.ask(member, lambda client: client.kv.get(b"k"))
        return member

    def remove(self, member, *, through):
        self.members.remove(member)
        self.ask(through, lambda client: client.cluster.member_remove(member.id), done="member not found")
        member.process.wait(PATIENCE_SECONDS)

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
