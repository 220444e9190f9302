"""The harness of the tests: a cluster on loopback. The caller names the program of each member.

    with start_etcd_cluster(tmp_path, 3, binaries=[ours] * 3) as cluster:
        cluster.members[0].stop()
        cluster.members[0].restart()
        fourth = cluster.add_member(binary=ours)  # `member add` by the real etcdctl, then its process

    start_etcd_cluster(tmp_path, 2, binaries=[ours, upstream], tls=True, hung="m0", small_disk=("m1", 100 * MIB))

Rules
  * Names are m0, m1, ...; data and log of a member stand below the given path as `<name>.etcd` and `<name>.log`.
  * Members run as they are shipped, and sync their files.
  * Ports are asked from the kernel for all founding members before the first one starts, for each must know the others.
    Should another process take one meanwhile, the founding is tried again with new ports and new directories.
  * A member's binary and flags may differ: `restart(binary=...)` puts another program into its place.
  * `stop()` ends what was started here, and only that.
"""

import shutil
import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

from benchmarks.memory_limit import MemoryLimit, memory_limit
from etcdkit.base.errors import EtcdError, RoleAlreadyExist, UserAlreadyExist
from etcdkit.client.rpc import RpcClient, method
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.throwaway.cluster import NOT_LISTED
from tests.support import etcdctl
from tests.support.certificates import Tls, make_tls
from tests.support.harness import (
    START_ATTEMPTS_MAX,
    EtcdProcess,
    Fork,
    free_port,
    start_etcd,
    wait_until_healthy,
)
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary
from tests.support.small_disk import SmallDisk, small_disk

ROOT = b"root"
# A longer one would delay the first election, which takes about a quarter of it.
STEADY_FLAG = "--election-timeout=4000"


class HarnessMember:
    """One member: where it is reached, and its process of the moment. `binary` and `flags` count at the next start."""

    def __init__(self, cluster: RunningCluster, name: str, ports: tuple[int, int], data_dir: Path) -> None:
        self.name = name
        self.client_url, self.peer_url = (f"{cluster.scheme}://127.0.0.1:{port}" for port in ports)
        self.data_dir = data_dir
        self.log_path = cluster.folder / f"{name}.log"
        self.initial_cluster = ""
        self.binary: Path | None = None
        self.flags: Sequence[str] = ()
        self.running: EtcdProcess | None = None
        self.memory: MemoryLimit | None = None
        self._cluster = cluster
        self._ports = ports
        self._should_run = False

    @property
    def endpoint(self) -> str:
        """host:port of the client URL."""
        return self.client_url.partition("://")[2]

    @property
    def is_ours(self) -> bool:
        return self.binary == ours_binary("etcd")

    def count(self, text: str) -> int:
        """Return how often its log has this text."""
        return self.log_path.read_text(errors="replace").count(text) if self.log_path.exists() else 0

    def check_alive(self) -> None:
        """It may not have ended by itself: only `stop` and `kill` end it."""
        if self.running is not None and self._should_run:
            code = self.running.process.poll()
            assert code is None, f"{self.name} ended with {code}:\n{self.running.log_tail()}"

    def start(self, *, wait: bool = True) -> None:
        """Start its process. Without `wait` nothing is known about it afterwards."""
        assert self.binary is not None, f"{self.name} has no program: set its `binary`"
        cluster = self._cluster
        self.running = start_etcd(
            cluster.folder,
            name=self.name,
            client_port=self._ports[0],
            peer_port=self._ports[1],
            client_scheme=cluster.scheme,
            peer_scheme=cluster.scheme,
            cluster_token=cluster.token,
            initial_cluster=self.initial_cluster,
            data_dir=self.data_dir,
            flags=[*cluster.access_flags, *self.flags],
            binary=self.binary,
            environment=cluster.environment,
            wait=wait,
            launcher=self.memory.launcher if self.memory else (),
            fork=cluster.fork,
        )
        if self.memory:
            self.memory.follow(self.running.pid)
        self._should_run = True

    def try_to_join(self, *, is_learner: bool) -> bool:
        """Start it after `member add`. Like upstream, it exits if it asks a follower that has not applied that yet."""
        before = self.count(NOT_LISTED)
        try:
            self.start(wait=not is_learner)
            if is_learner:
                wait_until((self.data_dir / "member/wal").exists, self.running.log_tail, needs=self.running.process)
        except RuntimeError, AssertionError:
            if self.count(NOT_LISTED) == before:
                raise
            return False
        return True

    def stop(self) -> None:
        """End it by SIGTERM; its directory stays."""
        self._should_run = False
        if self.running is not None:
            self.running.stop()

    def kill(self) -> None:
        """End it as a crash would."""
        self._should_run = False
        if self.running is not None:
            self.running.kill()

    def restart(self, *, binary: Path | None = None, flags: Sequence[str] | None = None, wait: bool = True) -> None:
        """Stop it where it runs, and start it again; by another program or with other flags when given."""
        self.stop()
        self.binary = binary or self.binary
        self.flags = self.flags if flags is None else flags
        self.start(wait=wait)

    def wait_until_healthy(self) -> None:
        """Wait until it serves, which needs a leader."""
        assert self.running is not None, f"{self.name} was never started"
        wait_until_healthy(self.running)


class RunningCluster:
    """The members of one cluster, those added later included; removed ones too, unless taken out."""

    def __init__(
        self, folder: Path, *, token: str, tls: Tls | None, password: str, environment: Mapping[str, str] | None
    ) -> None:
        self.members: list[HarnessMember] = []
        self.folder = folder
        self.token = token
        self.tls = tls
        self.scheme = "https" if tls else "http"
        self.environment = environment
        self.fork: Fork | None = None
        # Of every member, whatever its own flags are. The usual cost makes each login take a tenth of a second.
        self.access_flags = [*(tls.flags if tls else ()), *(["--bcrypt-cost=4"] if password else ())]
        self.password = ""  # of root, once authentication is on
        self.disk: SmallDisk | None = None
        self._data_dirs: dict[str, Path] = {}  # those on the small disk
        self._memory: dict[str, MemoryLimit] = {}
        self._mounts = ExitStack()
        self._named_count = 0

    @property
    def endpoints(self) -> str:
        """All client endpoints, as --endpoints wants them."""
        return ",".join(member.client_url if self.tls else member.endpoint for member in self.members)

    @property
    def ctl_flags(self) -> list[str]:
        """What etcdctl needs beside the endpoints."""
        return [*(self.tls.ctl_flags if self.tls else ()), *([f"--user=root:{self.password}"] if self.password else ())]

    def client(self, *members: HarnessMember, timeout: float = PATIENCE_SECONDS) -> RpcClient:
        """Return a client of these members, or of all. If there is a password, it is root."""
        return patient_client(
            [member.client_url for member in members or self.members],
            ssl_context=self.tls.context() if self.tls else None,
            user=ROOT if self.password else b"",
            password=self.password.encode(),
            command_timeout=timeout,
        )

    def new_member(self, ports: tuple[int, int] | None = None) -> HarnessMember:
        """Return a member with the next name. It is neither started nor in `members`, and the others do not know it."""
        name = f"m{self._named_count}"
        self._named_count += 1
        data_dir = self._data_dirs.get(name, self.folder / f"{name}.etcd")
        member = HarnessMember(self, name, ports or (free_port(), free_port()), data_dir)
        member.memory = self._memory.get(name)
        return member

    def list_peers(self) -> str:
        """Return the members as --initial-cluster wants them."""
        return ",".join(f"{member.name}={member.peer_url}" for member in self.members)

    def wait_until_healthy(self) -> None:
        """Wait until every member with a living process serves."""
        for member in self.members:
            if member.running is not None and member.running.process.poll() is None:
                member.wait_until_healthy()

    def ctl(self, *arguments: str, ctl: Sequence[str] | None = None, at: HarnessMember | None = None) -> str:
        """Return the output of the real etcdctl (or `ctl`), run against all members or `at`. A failure raises."""
        # `endpoint` asks each member, also one that is gone, and a single member may lose a request in an election.
        # Then the usual 5 s are enough.
        patience = [] if arguments[0] == "endpoint" or at else [f"--command-timeout={PATIENCE_SECONDS}s"]
        if patience and self.password:  # the login has a timeout of its own
            patience.append(f"--dial-timeout={PATIENCE_SECONDS}s")
        endpoints, program = at.client_url if at else self.endpoints, ctl or [reference_binary("etcdctl")]
        done = etcdctl.ctl(endpoints, *self.ctl_flags, *patience, *arguments, program=program)
        if done.returncode:
            raise RuntimeError(f"etcdctl {' '.join(arguments)}: {done.stderr}")
        return done.stdout

    def member_ids(self) -> dict[str, int]:
        """Return name -> id of the started members."""
        rows = [line.split(", ") for line in self.ctl("member", "list").splitlines()]
        return {row[2]: int(row[0], 16) for row in rows if row[2]}

    def leader(self) -> HarnessMember:
        """Return the member that calls itself the leader. Raise LookupError when none does."""
        rows = [line.split(", ") for line in self.ctl("endpoint", "status").splitlines()]
        endpoints = {row[0].removeprefix("https://") for row in rows if row[4] == "true"}
        for member in self.members:
            if member.endpoint in endpoints:
                return member
        raise LookupError("no member calls itself the leader")

    def add_member(
        self,
        *,
        binary: Path,
        learner: bool = False,
        start: bool = True,
        flags: Sequence[str] = (),
        ctl: Sequence[str] | None = None,
    ) -> HarnessMember:
        """Make one more member known, and start it; a learner is started, but never healthy by /health."""
        member = self.new_member()
        printed = self.ctl_when_settled(
            "member", "add", member.name, f"--peer-urls={member.peer_url}", *(["--learner"] if learner else []), ctl=ctl
        )
        lines = dict(line.split("=", 1) for line in printed.splitlines() if line.startswith("ETCD_"))
        member.initial_cluster = lines["ETCD_INITIAL_CLUSTER"].strip('"')
        member.binary, member.flags = binary, ("--initial-cluster-state=existing", *flags)
        self.members.append(member)
        if start:
            wait_until(lambda: member.try_to_join(is_learner=learner), member.log_path.read_text)
        return member

    def ctl_when_settled(self, *arguments: str, ctl: Sequence[str] | None = None) -> str:
        """Change the membership. Members refuse that until they have been connected with each other for 5 s.

        etcdctl takes one endpoint after the other, and a learner refuses it always: then another one is asked. A
        learner is in sync once it holds nine tenths of the log: of a dozen entries that is all but the last one.
        """
        passing = (
            "etcdserver: unhealthy cluster",
            "etcdserver: rpc not supported for learner",
            "etcdserver: can only promote a learner member which is in sync with leader",
        )
        deadline = time.monotonic() + PATIENCE_SECONDS
        while True:
            try:
                return self.ctl(*arguments, ctl=ctl)
            except RuntimeError as error:
                if not any(text in str(error) for text in passing) or time.monotonic() > deadline:
                    raise
            time.sleep(0.2)

    def mount_small_disk(self, name: str, size_bytes: int) -> None:
        """Give this member, which may be added later, `disk` for its data."""
        self.disk = self._mounts.enter_context(small_disk(self.folder / "disk", size_bytes))
        self._data_dirs[name] = self.disk.path / "data"

    def set_limits(self, name: str, *, memory_bytes: int, disk_bytes: int) -> None:
        """Limit a member that is created later. 0 is no limit."""
        if memory_bytes:
            self._memory[name] = self._mounts.enter_context(memory_limit(memory_bytes))
        if disk_bytes:
            in_memory = not (memory_bytes and self._memory[name].is_enforced)
            disk = self._mounts.enter_context(small_disk(self.folder / f"{name}.disk", disk_bytes, in_memory=in_memory))
            self._data_dirs[name] = disk.path / "data"

    def found(self, ports: Sequence[tuple[int, int] | None], programs: Sequence[tuple[Path, Sequence[str]]]) -> None:
        """Start the first members, each with its ports, binary and flags, and wait until all serve."""
        for attempt in range(1, START_ATTEMPTS_MAX + 1):
            self._named_count = 0
            self.members = [self.new_member(each) for each in ports]
            for member, program in zip(self.members, programs, strict=True):
                member.initial_cluster = self.list_peers()
                member.binary, member.flags = program
                member.start(wait=False)
            try:
                for member in self.members:
                    member.wait_until_healthy()
                return
            except RuntimeError:
                if attempt == START_ATTEMPTS_MAX or any(ports):
                    raise
            for member in self.members:
                member.kill()
                shutil.rmtree(member.data_dir, ignore_errors=True)

    def enable_authentication(self, password: str) -> None:
        """Add the user root. An election may fail a request, whether or not it took effect."""

        def send(kind, request) -> bool:
            with self.client(self.members[0], timeout=10) as client, suppress(UserAlreadyExist, RoleAlreadyExist):
                client.call(kind, request)
            return True

        def repeat(kind, request) -> None:
            wait_until(lambda: send(kind, request), kind.path.decode(), ignoring=EtcdError)

        repeat(method.USER_ADD, pb.AuthUserAddRequest(name=ROOT, password=password.encode()))
        repeat(method.ROLE_ADD, pb.AuthRoleAddRequest(name=ROOT))
        repeat(method.USER_GRANT_ROLE, pb.AuthUserGrantRoleRequest(user=ROOT, role=ROOT))
        self.password = password
        repeat(method.AUTH_ENABLE, pb.AuthEnableRequest())

    def stop(self) -> None:
        """End all members: everybody is told first, for a leader hands over before it goes."""
        for member in self.members:
            if STEADY_FLAG in member.flags and not member.is_ours:
                member.kill()  # A leader would wait 13 s for a successor that stops, too.
            elif member.running is not None and member.running.process.poll() is None:
                member.running.process.terminate()
                member.running.resume()
        with self._mounts, ExitStack() as stack:  # Each one is stopped, also if another one fails.
            for member in self.members:
                stack.callback(member.stop)

    def __enter__(self) -> RunningCluster:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.stop()


def start_etcd_cluster(
    tmp_path: Path,
    size: int,
    *,
    binaries: Sequence[Path],
    cluster_token: str = "etcd-cluster",
    ports: Sequence[tuple[int, int]] | None = None,
    flags: Sequence[str] = (),
    own_flags: Sequence[Sequence[str]] = (),
    environment: Mapping[str, str] | None = None,
    tls: bool | Tls = False,
    password: str = "",
    steady: bool = False,
    hung: str = "",
    small_disk: tuple[str, int] | None = None,
    memory_bytes: int = 0,
    disk_bytes: int = 0,
    fork: Fork | None = None,
) -> RunningCluster:
    """Start a new cluster and wait until every member serves.

    binaries     the program of each member; `own_flags` follow `flags` member by member
    ports        (client, peer) fix the URLs, and by that all ids
    tls          https for clients and peers, with the certificates of `make_tls` or the given ones
    password     turns authentication on, with the user root
    steady       for a test in which no leader fails: a long election timeout, so that a busy machine causes no
                 election. The shortest lease then lasts 6 s, and upstream members are killed at the end
    hung         the name of a member that is paused once all serve; it may have been the leader
    small_disk   the name of a member, and the size in bytes of the disk with its data: `cluster.disk`
    memory_bytes the memory limit of each member: `member.memory`. `disk_bytes` gives each a small disk of its own
    """
    assert len(binaries) == size, f"{size} members need {size} programs, not {len(binaries)}"
    chosen = make_tls(tmp_path) if tls is True else tls or None
    cluster = RunningCluster(tmp_path, token=cluster_token, tls=chosen, password=password, environment=environment)
    cluster.fork = fork
    flags = [STEADY_FLAG, *flags] if steady else flags
    programs = [(binaries[at], [*flags, *(own_flags[at] if own_flags else ())]) for at in range(size)]
    with ExitStack() as on_failure:
        on_failure.enter_context(cluster)
        for number in range(size):
            cluster.set_limits(f"m{number}", memory_bytes=memory_bytes, disk_bytes=disk_bytes)
        if small_disk:
            cluster.mount_small_disk(*small_disk)
        cluster.found(ports or [None] * size, programs)
        if password:
            cluster.enable_authentication(password)
        if hung:
            {member.name: member for member in cluster.members}[hung].running.pause()
        on_failure.pop_all()
    return cluster
