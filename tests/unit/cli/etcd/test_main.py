"""The `etcd` command as a process: start, readiness, signals, exit codes."""

import json
import os
import signal
import socket
import stat
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from etcdkit import Client
from etcdkit.cli.etcd.watchdog import IDLE_CHECK_SECONDS, WAITING_SECONDS_MIN
from tests.support.certificates import Authority
from tests.support.harness import clean_environment, free_port
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow

READY = "ready to serve client requests"


class Member:
    """One process, its log read line by line."""

    def __init__(self, process: subprocess.Popen[bytes], client_port: int, peer_port: int) -> None:
        self.process = process
        self.client_port = client_port
        self.peer_port = peer_port
        self.entries: list[dict[str, Any]] = []

    def wait_logged(self, message: str) -> dict[str, Any]:
        """Read the log up to a message. Fail when it ends without; the watchdog of `member` ends it in time."""
        assert self.process.stderr is not None
        for line in self.process.stderr:
            entry: dict[str, Any] = json.loads(line)
            self.entries.append(entry)
            if entry["msg"] == message:
                return entry
        raise AssertionError(f"the log ended without {message!r}: {self.messages()}")

    def wait_ended(self) -> int:
        """Read the rest of the log; return the code, negative for a signal."""
        _, rest = self.process.communicate(timeout=PATIENCE_SECONDS)
        self.entries += [json.loads(line) for line in rest.splitlines()]
        return self.process.returncode

    def messages(self) -> list[str]:
        return [entry["msg"] for entry in self.entries]


@contextmanager
def member(tmp_path: Path, *flags: str, variables: dict[str, str] | None = None) -> Iterator[Member]:
    client, peer = free_port(), free_port()
    command = [
        sys.executable,
        "-m",
        "etcdkit",
        f"--listen-client-urls=http://127.0.0.1:{client}",
        f"--advertise-client-urls=http://127.0.0.1:{client}",
        f"--listen-peer-urls=http://127.0.0.1:{peer}",
        f"--initial-advertise-peer-urls=http://127.0.0.1:{peer}",
        f"--initial-cluster=default=http://127.0.0.1:{peer}",
        *flags,
    ]
    process = subprocess.Popen(
        command,
        cwd=tmp_path,
        env=clean_environment(variables),
        stderr=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        umask=0o007,
    )
    watchdog = threading.Timer(PATIENCE_SECONDS, process.kill)
    watchdog.start()
    try:
        yield Member(process, client, peer)
    finally:
        watchdog.cancel()
        if process.poll() is None:
            process.kill()
        process.communicate()


@pytest.mark.parametrize(("number", "name"), [(signal.SIGTERM, "terminated"), (signal.SIGINT, "interrupt")])
def test_a_signal_stops_the_member_cleanly_and_then_ends_the_process(
    number: signal.Signals, name: str, tmp_path: Path
) -> None:
    with member(tmp_path) as running:
        running.wait_logged("successfully notified init daemon")
        running.process.send_signal(number)

        assert running.wait_ended() == -number
    (received,) = [entry for entry in running.entries if entry["msg"] == "received signal; shutting down"]
    assert received["signal"] == name
    assert running.messages()[-1] == "closed etcd server"
    assert {entry["level"] for entry in running.entries} <= {"info", "warn"}


def test_a_second_signal_does_not_cut_the_stop_short(tmp_path: Path) -> None:
    with member(tmp_path) as running:
        running.wait_logged("successfully notified init daemon")
        running.process.send_signal(signal.SIGINT)
        running.process.send_signal(signal.SIGTERM)

        assert running.wait_ended() in (-signal.SIGINT, -signal.SIGTERM)
    assert running.messages()[-1] == "closed etcd server"


def test_the_watchdog_reports_that_the_process_stood_still(tmp_path: Path) -> None:
    with member(tmp_path) as running:
        running.wait_logged("successfully notified init daemon")
        with Client(f"127.0.0.1:{running.client_port}", timeout=PATIENCE_SECONDS) as client:
            client.put("key", "the watchdog runs by now")
        running.process.send_signal(signal.SIGSTOP)
        os.waitpid(running.process.pid, os.WUNTRACED)
        time.sleep(3 * (IDLE_CHECK_SECONDS + WAITING_SECONDS_MIN))
        running.process.send_signal(signal.SIGCONT)

        running.wait_logged("all requests had to wait for one piece of work")


def test_systemd_is_told(tmp_path: Path) -> None:
    address = tmp_path / "notify"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as receiver:
        receiver.bind(str(address))
        receiver.settimeout(PATIENCE_SECONDS)
        with member(tmp_path, variables={"NOTIFY_SOCKET": str(address)}) as running:
            assert receiver.recv(100) == b"READY=1"
            running.wait_logged(READY)


def test_what_is_stored_is_the_owners_alone_but_a_socket_follows_the_umask(tmp_path: Path) -> None:
    with member(tmp_path, "--listen-client-urls=unix://clients:1") as running:
        running.wait_logged("successfully notified init daemon")
        assert stat.S_IMODE((tmp_path / "clients:1").stat().st_mode) == 0o770
        data = tmp_path / "default.etcd"
        modes = {path: stat.S_IMODE(path.stat().st_mode) for path in [data, *data.rglob("*")]}

    assert modes[data / "member"] == 0o700
    assert [path for path, mode in modes.items() if mode & 0o077] == []


def test_a_port_in_use_fails_the_start(tmp_path: Path) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        url = f"http://127.0.0.1:{port}"
        with member(tmp_path, f"--listen-client-urls={url}", f"--advertise-client-urls={url}") as running:
            assert running.wait_ended() == 1

    assert running.messages()[-2:] == ["failed to start etcd", "discovery failed"]
    assert "in use" in running.entries[-1]["error"]


def test_a_second_start_finds_the_member(tmp_path: Path) -> None:
    """The initial-* flags no longer matter then, not even those that would be refused at first."""
    with member(tmp_path) as running:
        running.wait_logged("successfully notified init daemon")
        running.process.terminate()
        running.wait_ended()
    flags = ("--initial-cluster=a=http://127.0.0.1:1,b=http://127.0.0.1:2", "--initial-cluster-state=existing")
    with member(tmp_path, *flags) as running:
        running.wait_logged("server has been already initialized")
        running.wait_logged(READY)


def test_a_data_directory_open_to_others_is_warned_of(tmp_path: Path) -> None:
    (tmp_path / "default.etcd").mkdir(mode=0o755)
    with member(tmp_path) as running:
        entry = running.wait_logged("check file permission")

    assert '"drwxr-xr-x"' in entry["error"]


def run_to_the_end(tmp_path: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, *arguments],
        cwd=tmp_path,
        env=clean_environment(),
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )


def test_without_its_checks_the_program_does_not_run(tmp_path: Path) -> None:
    done = run_to_the_end(tmp_path, "-O", "-m", "etcdkit", "--version")

    assert done.returncode == 1
    assert "without -O" in done.stderr


def test_proxies_are_started(tmp_path: Path) -> None:
    gateway = run_to_the_end(tmp_path, "-m", "etcdkit", "gateway", "start", "--endpoints=")
    grpc_proxy = run_to_the_end(tmp_path, "-m", "etcdkit", "grpc-proxy", "start", "--listen-addr=x")

    assert (gateway.returncode, gateway.stdout) == (1, "no endpoints found\n")
    assert (grpc_proxy.returncode, grpc_proxy.stdout) == (1, "")
    assert grpc_proxy.stderr.endswith("listen tcp: address x: missing port in address\n")


@pytest.mark.parametrize("arguments", [["--version"], ["gateway", "--help"], ["grpc-proxy", "--help"]], ids=" ".join)
def test_the_limit_of_open_files_is_raised(arguments: list[str]) -> None:
    script = (
        "import resource, sys; from etcdkit.cli.etcd.main import run_command;"
        "resource.setrlimit(resource.RLIMIT_NOFILE, (100, 900)); run_command(sys.argv);"
        "print(resource.getrlimit(resource.RLIMIT_NOFILE))"
    )

    done = subprocess.run([sys.executable, "-c", script, *arguments], capture_output=True, text=True, check=True)

    assert done.stdout.splitlines()[-1] == "(900, 900)"


def test_a_refused_start_touches_nothing(tmp_path: Path) -> None:
    done = run_to_the_end(tmp_path, "-m", "etcdkit", "--experimental-enable-v2v3=/v2")

    assert done.returncode == 1
    assert "--experimental-enable-v2v3 is not supported: " in done.stderr
    assert os.listdir(tmp_path) == []


def test_a_file_says_where_the_log_goes(tmp_path: Path) -> None:
    (tmp_path / "etcd.yml").write_text("log-outputs: [etcd.log]\nlog-level: debug\ninitial-cluster: garbage\n")

    done = run_to_the_end(tmp_path, "-m", "etcdkit", "--config-file", "etcd.yml")

    messages = [json.loads(line)["msg"] for line in (tmp_path / "etcd.log").read_text().splitlines()]
    assert (done.returncode, done.stderr) == (1, "")
    assert messages[0].startswith("loaded server configuration")
    assert messages[-1] == "discovery failed"


@pytest.mark.parametrize("text", ["a: [", "listen-peer-urls: foo", "election-timeout: 3"])
def test_an_error_in_a_file_names_the_file(tmp_path: Path, text: str) -> None:
    (tmp_path / "etcd.yml").write_text(text)

    done = run_to_the_end(tmp_path, "-m", "etcdkit", "--config-file", "etcd.yml")

    assert done.returncode == 1
    assert '"msg":"the error is in the configuration file","path":"etcd.yml"' in done.stderr


FIRST_PUT = """
import asyncio, sys
from etcdkit.cli.etcd import main
from etcdkit.embed import etcd

async def report_modules(*_):
    print(*sys.modules, flush=True)
    await asyncio.to_thread(input)
    print(*sys.modules, flush=True)

etcd.watch_installation = report_modules  # it would load the HTTP services
main.main()
"""
UNUSED_LIBRARIES = {"yaml", "websockets", "dns", "cryptography", "jwt", "bcrypt", "starlette", "prometheus_client"}
UNUSED_MODULES = {
    "etcdkit.api.dashboard",
    "etcdkit.client.core.watch",
    "etcdkit.embed.self_signed",
    "etcdkit.server.datadir.offline",
    "etcdkit.state.auth.jwt_tokens",
    "etcdkit.storage.backend.salvage",
    "etcdkit.transport.grpc.client_call",
}


def test_a_start_imports_only_what_a_usual_member_needs(tmp_path) -> None:
    """A start is mostly imports. But an import by a request would pause the member, and could fail."""
    url = f"http://127.0.0.1:{free_port()}"
    flags = [f"--listen-client-urls={url}", f"--advertise-client-urls={url}", "--listen-peer-urls=http://127.0.0.1:0"]
    command, pipe = [sys.executable, "-c", FIRST_PUT, *flags], subprocess.PIPE
    with subprocess.Popen(command, cwd=tmp_path, env=clean_environment(), stdin=pipe, stdout=pipe, text=True) as child:
        try:
            at_start = set(child.stdout.readline().split())
            assert "lmdb" in at_start
            with Client(url, timeout=PATIENCE_SECONDS) as client:
                client.put("key", "value")
            print(file=child.stdin, flush=True)
            after_put = set(child.stdout.readline().split())
        finally:
            child.kill()

    assert not (UNUSED_LIBRARIES | UNUSED_MODULES) & at_start
    assert after_put == at_start


def test_a_member_with_tls_loads_no_other_library_for_it(tmp_path: Path) -> None:
    """The module `ssl` is enough for usual certificates; `cryptography` would add 8 MiB."""
    authority, url = Authority(tmp_path, "ca"), f"https://127.0.0.1:{free_port()}"
    flags = [*authority.issue("member").flags(), f"--trusted-ca-file={authority.cert}", "--client-cert-auth"]
    with member(tmp_path, *flags, f"--listen-client-urls={url}", f"--advertise-client-urls={url}") as running:
        running.wait_logged("serving client traffic securely")
        mapped = Path(f"/proc/{running.process.pid}/maps").read_text()

    assert "/uvloop/" in mapped and "/cryptography/" not in mapped
