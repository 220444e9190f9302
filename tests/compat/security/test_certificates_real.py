"""Each certificate of the table as server, client and peer: our programs and Go's give the same verdict.

The client ports are unix sockets, whose file names are the host names. Both servers read their certificate files for
each handshake. ETCDKIT_ALL_CERTIFICATES=1 runs all rows; without it, tests/unit has the others for our side alone.
"""

import asyncio
import os
import shutil
import subprocess
import time
from contextlib import closing, suppress
from dataclasses import replace

import pytest

from etcdkit.admin.http import HttpMessage, Limits, NoResponse, exchange
from etcdkit.base.errors import EtcdError
from etcdkit.base.go.urls import Url
from etcdkit.cli.common.tls import client_context
from etcdkit.client.tls import context_from_files
from etcdkit.throwaway.process import OURS, Process
from etcdkit.transport.grpc.blocking import BlockingChannel
from etcdkit.transport.grpc.channel import Channel
from tests.support.certificate_table import IS_CA, RECIPES, Recipe, issue, prepare, trust
from tests.support.harness import clean_environment, free_port
from tests.support.machine import go_etcd
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)

GO = "3.6.18"
STATUS = b"/etcdserverpb.Maintenance/Status"
USUAL = [
    *list(RECIPES)[:6],
    "short wildcard",
    "common name alone",
    "revoked number of a trusted CA",
    "old CA first",
    "small key of the CA",
]
SHARED = [name for name, recipe in RECIPES.items() if not recipe.is_only_ours]
REJECTED = "rejected connection on"


class Member:
    """One member in the current folder. Its certificate for clients is served.pem."""

    def __init__(self, folder, whose, host, peer="node"):
        self.host = host
        self.log = folder / f"{whose}.log"
        self.is_on_tcp = host in ("localhost", "127.0.0.1")
        own, second = (f"{host}:{free_port()}" for _ in range(2))
        self.second_url = f"{'https' if self.is_on_tcp else 'unixs'}://{second}"
        url = self.second_url.replace(second, own)
        command = [
            OURS if whose == "ours" else str(go_etcd(GO) / "etcd"),
            *f"--data-dir={whose}.etcd --heartbeat-interval=20 --election-timeout=100".split(),
            *f"--listen-client-urls=unixs://{host}:1 --advertise-client-urls=unixs://{host}:1".split(),
            *f"--listen-peer-urls={url},{self.second_url} --initial-cluster=default={url}".split(),
            f"--initial-advertise-peer-urls={url}",
            *f"--peer-cert-file={peer}.pem --peer-key-file={peer}.key --peer-trusted-ca-file=trusted.pem".split(),
            *("--cert-file=served.pem", "--key-file=served.key", "--trusted-ca-file=trusted.pem"),
            *(
                "--client-crl-file=crl.der",
                "--peer-crl-file=crl.der",
                "--unsafe-no-fsync",
                "--enable-grpc-gateway=false",
            ),
        ]
        self.log.touch()
        self.process = Process(command, self.log, folder=folder)

    def close(self):
        self.process.kill()

    def count(self, text):
        return self.log.read_text().count(text)

    def wait(self, condition):
        wait_until(condition, lambda: self.log.read_text()[-3000:], needs=self.process)

    def check_go_client(self, name, is_accepted, command="endpoint status"):
        """Go's etcdctl tries again and again, so a refusal is seen in the member's log."""
        before = self.count(REJECTED)
        flags = f"--endpoints=unixs://{self.host}:1 --cacert=trusted.pem --cert={name}.pem --key={name}.key"
        flags += f" --dial-timeout={PATIENCE_SECONDS}s --command-timeout={PATIENCE_SECONDS}s"
        arguments = [go_etcd(GO) / "etcdctl", *f"{flags} {command}".split()]
        with subprocess.Popen(arguments, stdout=subprocess.DEVNULL, env=clean_environment()) as etcdctl:
            try:
                self.wait(lambda: etcdctl.poll() is not None or (not is_accepted and self.count(REJECTED) > before))
                assert (etcdctl.poll() == 0) is is_accepted
            finally:
                etcdctl.kill()

    def ask_our_clients(self, name):
        """Return the verdicts of each way to dial: those of etcdctl, and that of the Python client with asyncio."""
        address, files = f"unix:{self.host}:1", {"cert": f"{name}.pem", "key": f"{name}.key"}
        verdicts = dict.fromkeys(("etcdctl", "http", "python"), False)

        def tls(host=""):
            return client_context(**files, authority="trusted.pem", verify=True), host

        async def ask_with_asyncio():
            context = context_from_files("trusted.pem", **files)
            with closing(Channel(address, ssl_context=context, connect_timeout=PATIENCE_SECONDS)) as channel:
                return await channel.unary(STATUS, b"", PATIENCE_SECONDS)

        blocking = BlockingChannel(address, ssl_context=tls()[0], connect_timeout=PATIENCE_SECONDS)
        with closing(blocking), suppress(EtcdError):
            verdicts["etcdctl"] = bool(blocking.unary(STATUS, b"", timeout=PATIENCE_SECONDS))
        with suppress(NoResponse):
            limits = Limits(*[time.monotonic() + PATIENCE_SECONDS] * 3)
            answer = exchange(
                Url("unixs", f"{self.host}:1", ""), HttpMessage("GET", "/version"), limits=limits, tls=tls
            )
            verdicts["http"] = answer.status == 200
        with suppress(EtcdError):
            verdicts["python"] = bool(asyncio.run(ask_with_asyncio()))
        return verdicts

    def check_peer(self, is_accepted):
        """The member dials a learner, which is its own second peer port."""
        self.check_go_client("plain", True, f"member add self --learner --peer-urls={self.second_url}")
        arrived = "failed to find remote peer in cluster"
        self.wait(lambda: self.count(arrived) or (not is_accepted and self.count(f"{REJECTED} peer") > 2))
        assert bool(self.count(arrived)) is is_accepted


def serve(name):
    for suffix in ("pem", "key"):
        shutil.copy(f"{name}.{suffix}", f"served.{suffix}")


def check_client_role(member, recipe, is_accepted):
    member.check_go_client("node", is_accepted)
    expected = dict.fromkeys(("etcdctl", "http", "python"), is_accepted)
    if (recipe.middle == "trusted" and recipe.revokes_0x1000) or recipe.ca_key == "rsa1024":
        expected["python"] = False  # It sends the CAs of its CA file, as in every release.
    assert member.ask_our_clients("node") == expected


@pytest.mark.parametrize("name", SHARED if os.environ.get("ETCDKIT_ALL_CERTIFICATES") else USUAL)
def test_the_verdicts_are_equal(name, tmp_path, monkeypatch):
    recipe = RECIPES[name]
    monkeypatch.chdir(tmp_path)
    prepare(tmp_path, recipe)
    for whose in ("go", "ours"):
        is_limited = whose == "ours" and bool(recipe.limit)
        serve("node")
        with closing(Member(tmp_path, whose, recipe.host, "plain" if is_limited else "node")) as member:
            if is_limited and recipe.ca_key == "rsa1024":
                member.wait(lambda: member.process.poll() == 1)
                assert member.count("no client could connect with served.pem")
                continue
            member.wait(lambda: member.count("serving client traffic"))
            member.check_go_client("plain", recipe.as_server)
            assert set(member.ask_our_clients("plain").values()) == {recipe.as_server and not recipe.limit}
            serve("plain")
            as_client = recipe.as_client and not (is_limited and recipe.is_limit_for_clients)
            check_client_role(member, recipe, as_client)
            if member.is_on_tcp or whose == "ours":  # Go has no TLS between members on unix sockets
                member.check_peer(is_limited or (recipe.as_server and recipe.as_client))
            if whose == "ours":  # Two more CAs of one name make it verify by pyOpenSSL.
                trust(tmp_path, "".join(issue(tmp_path, each, IS_CA, subject="twin") for each in "ab"))
                check_client_role(member, recipe, as_client)
                assert member.count("using pyOpenSSL") and not member.count("Traceback")


@pytest.mark.parametrize("name", [name for name, recipe in RECIPES.items() if recipe.limit])
def test_what_cannot_work_stops_a_take_over_before_it_begins(name, tmp_path, monkeypatch):
    recipe = RECIPES[name]
    monkeypatch.chdir(tmp_path)
    prepare(tmp_path, recipe)
    serve("plain")
    with closing(Member(tmp_path, "go", recipe.host)) as member:
        member.wait(lambda: member.count("serving client traffic"))
    data = (tmp_path / "go.etcd").rename("ours.etcd")
    before = {path: path.stat().st_mtime_ns for path in data.rglob("*")}

    member = Member(tmp_path, "ours", recipe.host)

    member.wait(lambda: member.process.poll() == 1)
    assert all(map(member.count, ("peers would refuse node.pem", recipe.limit, "issue it again")))
    assert {path: path.stat().st_mtime_ns for path in data.rglob("*")} == before


def test_a_member_that_has_run_starts_with_a_warning(tmp_path, monkeypatch):
    recipe = RECIPES["any usage"]
    monkeypatch.chdir(tmp_path)
    prepare(tmp_path, recipe)
    serve("plain")
    for starts, peer in enumerate(("plain", "node"), 1):
        with closing(Member(tmp_path, "ours", recipe.host, peer)) as member:
            member.wait(lambda: member.count("serving client traffic") == starts)  # noqa: B023

    assert member.count("peers would refuse node.pem") == 1


@pytest.mark.parametrize(
    ("recipe", "of_listener", "of_dialer"),
    [
        (
            RECIPES["only for servers"],
            "unsuitable certificate purpose|unsupported certificate purpose",
            "remote error: tls: unsupported certificate",
        ),
        (replace(Recipe(), host="a.b.c"), "remote error: tls: bad certificate", "certificate is not valid for 'a.b.c'"),
        (RECIPES["revoked number of a sent CA"], "certificate serial 1000 revoked", "may refuse our certificate"),
    ],
    ids=["usage", "name", "revoked"],
)
def test_a_refused_peer_is_logged_on_both_sides(recipe, of_listener, of_dialer, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    prepare(tmp_path, recipe)
    serve("plain")
    with closing(Member(tmp_path, "ours", recipe.host)) as member:
        member.wait(lambda: member.count("serving client traffic"))
        member.check_peer(False)

        member.wait(lambda: any(map(member.count, of_listener.split("|"))) and member.count(of_dialer))
