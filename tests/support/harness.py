"""The harness of the tests: one etcd process on loopback. The caller names the program: ours, upstream's or another.

For clusters, and for TLS, a password, a hung member or a small disk, see harness_cluster.py.

Rules
  * Members of ours are forked from a process that has imported etcd (see ForkedEtcd), unless `is_forked` is false.
  * The environment given to a program is clean: no ETCD_* or ETCDCTL_* of the caller reaches it.
  * Another program may take a free port before the server does. A start that dies of that is tried again with new
    ports (unless the caller fixed them).
  * `stop()` ends exactly the process that was started here, and waits for it.
  * With ETCDKIT_THROUGH=gateway or grpc-proxy, clients reach our members through that proxy (`make proxy-compare`).
"""

import http.client
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.member_urls import is_healthy, member_flags
from benchmarks.member_urls import read_page as read_page  # for tests, which import it from here
from benchmarks.process import BenchError, stop_process, wait_until_ready
from etcdkit.throwaway.ports import free_port as free_port  # for tests, which import it from here
from etcdkit.throwaway.process import OURS, Process
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

START_ATTEMPTS_MAX: Final = 3
PROXY: Final = os.environ.get("ETCDKIT_THROUGH", "")
HTTP2: Final = {name: value for name, value in os.environ.items() if name == "ETCDKIT_HTTP2"}


def clean_environment(extra: Mapping[str, str] | None = None) -> dict[str, str]:
    """PATH and the choice of HTTP/2 only, plus what the test asks for."""
    return {"PATH": os.environ.get("PATH", "/usr/bin:/bin"), **HTTP2, **(extra or {})}


class ForkedEtcd(Process):
    """A member of ours with the interface of Popen: a forked process that runs the same command.

    It is forked from one that has imported etcd, which saves half a second of CPU. Everything else is as shipped.
    """

    def __init__(self, command: Sequence[str], log: Path) -> None:
        log.touch()
        super().__init__([OURS, *command[1:]], log, is_small=False, folder=Path.cwd())

    @property
    def returncode(self) -> int | None:
        return self.poll()

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def wait(self, timeout: float | None = None) -> int:
        deadline = None if timeout is None else time.monotonic() + timeout
        while (code := self.poll()) is None:
            if deadline is not None and time.monotonic() > deadline:
                raise subprocess.TimeoutExpired("etcd", timeout or 0.0)
            time.sleep(0.005)
        return code


# Starts a command, with a log, through the launcher of another release or environment.
type Fork = Callable[[Sequence[str], Path], ForkedEtcd]


class EtcdProcess:
    """One etcd process. Invariant: `client_url` answered /health with 200 once, and the cluster has a version."""

    def __init__(
        self,
        process: subprocess.Popen[bytes] | ForkedEtcd,
        client_url: str,
        peer_url: str,
        data_dir: Path,
        log_path: Path,
    ) -> None:
        self.process = process
        self.pid = process.pid
        self.client_url = client_url
        self.peer_url = peer_url
        self.data_dir = data_dir
        self.log_path = log_path
        self.proxy: subprocess.Popen[bytes] | None = None  # before it, see the top of the file

    @property
    def endpoint(self) -> str:
        """host:port, as etcdctl writes it by default."""
        return self.client_url.partition("://")[2]

    @property
    def port(self) -> int:
        return int(self.client_url.rpartition(":")[2])

    def log_tail(self) -> str:
        return "\n".join(self.log_path.read_text(errors="replace").splitlines()[-20:])

    def wait_logged(self, text: str) -> None:
        """Wait until the log has `text`. Fail if the process ends without it."""
        wait_until(
            lambda: text in self.log_path.read_text(errors="replace"),
            lambda: f"{text!r} in\n{self.log_tail()}",
            needs=self.process,
        )

    def stop(self) -> None:
        """End it by SIGTERM, also if it is paused. A forked member of ours that does not end fails the test."""
        self._stop_proxy()
        try:
            stop_process(self.process, PATIENCE_SECONDS)
        except subprocess.TimeoutExpired:
            if isinstance(self.process, ForkedEtcd):
                raise

    def pause(self) -> None:
        """Hold it still; return when all its threads stand."""
        if isinstance(self.process, ForkedEtcd):
            self.process.pause()
            return
        os.kill(self.pid, signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WNOWAIT)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Let it hang for a while: its connections stay open, and nothing is answered."""
        self.pause()
        try:
            yield
        finally:
            self.resume()

    def _stop_proxy(self) -> None:
        if self.proxy is not None:
            self.proxy.terminate()
            self.proxy.wait(PATIENCE_SECONDS)

    def kill(self) -> None:
        """End it as a crash would."""
        self.process.kill()
        self.process.wait(PATIENCE_SECONDS)
        self._stop_proxy()

    def __enter__(self) -> EtcdProcess:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.stop()


def start_etcd(
    tmp_path: Path,
    *,
    binary: Path,
    name: str = "default",
    client_port: int | None = None,
    peer_port: int | None = None,
    client_scheme: str = "http",
    peer_scheme: str = "http",
    cluster_token: str = "etcd-cluster",
    initial_cluster: str | None = None,
    data_dir: Path | None = None,
    flags: Sequence[str] = (),
    environment: Mapping[str, str] | None = None,
    wait: bool = True,
    is_forked: bool = True,
    launcher: Sequence[str] = (),
    fork: Fork | None = None,
) -> EtcdProcess:
    """Start `binary` on loopback and wait until it is healthy.

    Members of one cluster start with `wait=False` (none is healthy alone) and `wait_until_healthy` afterwards.
    Name, peer URL and token decide member and cluster id: fix `peer_port` where two runs must agree on them.
    An empty `initial_cluster` leaves the flag out, for discovery.
    """
    is_ours = binary == ours_binary("etcd")
    fixed_ports = client_port is not None and peer_port is not None
    for attempt in range(1, START_ATTEMPTS_MAX + 1):
        client_url = f"{client_scheme}://127.0.0.1:{client_port or free_port()}"
        peer_url = f"{peer_scheme}://127.0.0.1:{peer_port or free_port()}"
        is_proxied = bool(PROXY) and is_ours and wait and client_scheme == "http"
        member_url = f"http://127.0.0.1:{free_port()}" if is_proxied else client_url
        directory = data_dir or tmp_path / f"{name}.etcd"
        listed = f"{name}={peer_url}" if initial_cluster is None else initial_cluster
        command = [
            *launcher,
            str(binary),
            *member_flags(name, directory, client_url, peer_url, listed),
            *([f"--listen-client-urls={member_url}"] if is_proxied else []),
            f"--initial-cluster-token={cluster_token}",
            *flags,
        ]
        log_path = tmp_path / f"{name}.log"
        process: subprocess.Popen[bytes] | ForkedEtcd
        if fork:
            process = fork(command, log_path)
        elif is_forked and is_ours and not environment and not launcher:
            process = ForkedEtcd(command, log_path)
        else:
            with log_path.open("ab") as log:
                process = subprocess.Popen(command, stdout=log, stderr=log, env=clean_environment(environment))
        running = EtcdProcess(process, member_url, peer_url, directory, log_path)
        if not wait:
            return running
        try:
            wait_until_healthy(running)
        except RuntimeError:
            if attempt == START_ATTEMPTS_MAX or fixed_ports:
                raise
            continue
        if is_proxied:
            _start_proxy(running, client_url, binary)
        return running
    raise AssertionError("unreachable: the last attempt returns or raises")


def _start_proxy(running: EtcdProcess, client_url: str, binary: Path) -> None:
    """Let clients reach the member at `client_url`, by a proxy."""
    address = client_url.partition("://")[2]
    command = [str(binary), PROXY, "start", f"--endpoints={running.endpoint}", f"--listen-addr={address}"]
    with running.log_path.open("ab") as log:
        running.proxy = subprocess.Popen(
            command, stdout=log, stderr=log, env=clean_environment(), cwd=running.log_path.parent
        )
    running.client_url = client_url
    wait_until_healthy(running)


def wait_until_healthy(running: EtcdProcess) -> None:
    """Poll it until it serves; a dead process or PATIENCE_SECONDS raises RuntimeError.

    The entry that decides the cluster's version may come later than the first request, and 4 s later where the leader
    missed its own election: it would come among a test's own entries, which are counted and hashed. A leader that does
    not know all members yet decides for 3.0.0 first, and some answers depend on the version.
    """
    is_ready = partial(_is_ready, running.client_url)
    try:
        wait_until_ready(running.process, is_ready, running.log_path, seconds_max=PATIENCE_SECONDS, pause_seconds=0.02)
    except BenchError:
        code = running.process.poll()
        why = f"is not healthy after {PATIENCE_SECONDS} s" if code is None else f"exited with {code} while starting"
        message = f"etcd at {running.client_url} {why}; {running.log_path.name} ends:\n{running.log_tail()}"
        running.kill()
        raise RuntimeError(message) from None


def _is_ready(url: str) -> bool:
    with suppress(OSError, http.client.HTTPException):
        if is_healthy(url, timeout=2):
            _, version = read_page(f"{url}/version", timeout=2)
            return b"not_decided" not in version and b'"etcdcluster":"3.0.0"' not in version
    return False
