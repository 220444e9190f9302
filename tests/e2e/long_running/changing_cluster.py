"""A cluster with mutual TLS, a password and a name server, and the changes that it sees in a year.

It needs a network of its own (`discovery_host.py`). Each member has a name below DOMAIN and a loopback address. DOMAIN
itself has the addresses of all members, and SRV records.
"""

import asyncio
import itertools
import os
import subprocess
import threading
from pathlib import Path

from etcdkit import Client, EtcdError
from tests.support.certificates import Authority
from tests.support.harness import clean_environment
from tests.support.name_server import NameServer
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

DOMAIN = "etcd.test"
ANY_MEMBER = f"https://{DOMAIN}:2379"
LOGIN = "root:secret"
CA, CERT, KEY = "tls/ca.crt", "tls/client.crt", "tls/client.key"
MEMBER_TLS = [
    f"--{side}{flag}"
    for side in ("", "peer-")
    for flag in ("cert-file=tls/member.crt", "key-file=tls/member.key", f"trusted-ca-file={CA}", "client-cert-auth")
]


def url_of(name, port=2379):
    return f"https://{name}.{DOMAIN}:{port}"


class Process(subprocess.Popen):
    """One of our programs, with its output in NAME.log. It ends with the host at the latest."""

    def __init__(self, name, program, *words, **variables):
        self._log = Path(f"{name}.log")
        with self._log.open("w") as log:
            files = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            super().__init__([ours_binary(program), *words], env=clean_environment(variables), **files)

    @property
    def printed(self):
        return self._log.read_text(errors="replace")

    def wait_until(self, condition):
        """Fail if it ends before the condition holds."""
        what = lambda: f"{self._log}: {self.printed[-3000:]}"  # noqa: E731
        return wait_until(condition, what, needs=self, ignoring=(EtcdError, OSError), pause_seconds=0.2)

    def wait_for(self, text):
        self.wait_until(lambda: text in self.printed)

    def stop(self):
        self.terminate()
        return self.wait(PATIENCE_SECONDS)


class ChangingCluster:
    """Keeps its files in the working directory."""

    def __init__(self):
        self.members = {}
        self._numbers = itertools.count(10)
        self._records = {}
        self._serve_names()
        self._authority = Authority(Path(), "first-ca")
        self.renew_certificates()
        self._addresses = {name: self._new_address() for name in ("a", "b", "c")}
        for name in self._addresses:
            self._start(name)
        self._wait_until_serving()
        ctl = f"--endpoints={ANY_MEMBER} --cacert={CA} --cert={CERT} --key={KEY} --command-timeout={PATIENCE_SECONDS}s"
        for line in (f"user add {LOGIN}", "auth enable"):
            command = Process("set-up", "etcdctl", *ctl.split(), *line.split())
            assert command.wait() == 0, command.printed

    def ask(self, call, *names):
        """Repeat a call with a new client of these members, or of all, until its result is true."""

        def attempt():
            urls = [url_of(name) for name in names or self.members]
            with Client(urls, user=LOGIN, ca=CA, cert=CERT, key=KEY) as client:
                return call(client)

        return wait_until(attempt, ignoring=EtcdError, pause_seconds=0.3)

    def renew_certificates(self, *also_trusted):
        """Replace all files at once, as Kubernetes does: by swapping a link."""
        folder = Path(f"tls-{next(self._numbers)}")
        folder.mkdir()
        (folder / "ca.crt").write_bytes(b"".join(each.cert.read_bytes() for each in (self._authority, *also_trusted)))
        for name in ("member", "client"):
            pair = self._authority.issue(name, common_name="", hosts=[DOMAIN, f"*.{DOMAIN}", "127.0.0.1"])
            for path in (pair.cert, pair.key):
                path.rename(folder / path.name)
        os.symlink(folder, "tls.new")
        os.replace("tls.new", "tls")

    def replace_ca(self):
        old, self._authority = self._authority, Authority(Path(), "second-ca")
        self.renew_certificates(old)
        self.renew_certificates()

    def move(self, name):
        """Restart a member at another address. That also ends each connection that has an old certificate."""
        self.members[name].stop()
        self._addresses[name] = self._new_address()
        self._start(name)
        self._wait_until_serving()

    def replace(self, old, new):
        """A change that timed out may have taken effect, so each one looks at the members first."""

        def find(client, name):
            return [it.ID for it in client.rpc.cluster.member_list().members if url_of(name, 2380) in it.peerURLs]

        self.members.pop(old).stop()
        del self._addresses[old]
        self.ask(lambda client: all(client.rpc.cluster.member_remove(each) for each in find(client, old)))
        self.ask(lambda client: find(client, new) or client.rpc.cluster.member_add([url_of(new, 2380)]))
        for name in self.members:  # the new member exits if the one that it asks has not applied that yet
            self.ask(lambda client: find(client, new), name)
        self._addresses[new] = self._new_address()
        self._start(new, "--initial-cluster-state=existing")
        self._wait_until_serving()

    def _new_address(self):
        return f"127.0.0.{next(self._numbers)}"

    def _start(self, name, *flags):
        self._publish_names()
        self.members[name] = Process(
            f"member-{name}",
            "etcd",
            f"--name={name}",
            f"--listen-client-urls=https://{self._addresses[name]}:2379",
            f"--listen-peer-urls=https://{self._addresses[name]}:2380",
            f"--advertise-client-urls={url_of(name)}",
            f"--initial-advertise-peer-urls={url_of(name, 2380)}",
            f"--initial-cluster={','.join(f'{each}={url_of(each, 2380)}' for each in self._addresses)}",
            "--strict-reconfig-check=false",  # It would wait 5 s before each change.
            "--enable-v2=true",
            "--bcrypt-cost=4",
            *MEMBER_TLS,
            *flags,
        )

    def _wait_until_serving(self):
        for member in self.members.values():
            member.wait_for("serving client traffic")

    def _publish_names(self):
        records = {f"{name}.{DOMAIN} A": [address] for name, address in self._addresses.items()}
        records[f"{DOMAIN} A"] = list(self._addresses.values())
        records[f"_etcd-client-ssl._tcp.{DOMAIN} SRV"] = [f"0 0 2379 {name}.{DOMAIN}." for name in self._addresses]

        async def swap():
            self._records.clear()
            self._records.update(records)

        asyncio.run_coroutine_threadsafe(swap(), self._loop).result()

    def _serve_names(self):
        loop = self._loop = asyncio.new_event_loop()
        loop.run_until_complete(loop.create_datagram_endpoint(lambda: NameServer(self._records), ("127.0.0.1", 53)))
        threading.Thread(target=loop.run_forever, daemon=True).start()
