"""Three or five members of one contender, each in its own process, and their leader.

with running_cluster(contender, folder) as cluster:
    cluster.address             the leader's address
    cluster.check_agreement()   all three have the same data, and the leader has not changed
"""

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from benchmarks import messages
from benchmarks.access import OPEN, Access
from benchmarks.member import Contender, Member, Program, member_command, wait_until_healthy
from benchmarks.process import BenchError, end_process, start_process
from benchmarks.relay import relay
from benchmarks.requests import H2loadReads, H2loadWrites
from benchmarks.scenario import CHECK_SECONDS_MAX, Row, Sample, Workbench, asking, check_equal
from etcdkit.pb import rpc_pb2
from etcdkit.throwaway.ports import free_port

NAMES: Final = ("a", "b", "c", "d", "e")
# The pause between two checks of the members.
ASK_PAUSE_SECONDS: Final = 0.05


@dataclass(frozen=True, slots=True, kw_only=True)
class OnCluster:
    """The same calls as in other scenarios, sent to the leader of three members, whose data is compared afterwards."""

    calls: H2loadWrites | H2loadReads
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return self.calls.rows

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        with bench.fresh_folder() as folder, running_cluster(contender, folder) as cluster:
            samples = self.calls.measure_on(bench, cluster)
            cluster.check_agreement()
        return samples


class Cluster:
    """Invariant: every member has answered /health with true, and all of them reported the same leader."""

    def __init__(self, members: Sequence[Member]) -> None:
        self.members = members
        self.leader = wait_for_leader(members)

    @property
    def address(self) -> str:
        return self.leader.address

    @property
    def access(self) -> Access:
        return self.leader.access

    def cpu_seconds(self) -> float:
        """Return the CPU time that all three have used so far."""
        return sum(member.cpu_seconds() for member in self.members)

    def check_agreement(self) -> None:
        """Wait until all members have the leader's data. Raise BenchError if the leader changed during the load."""
        if wait_for_leader(self.members) is not self.leader:
            raise BenchError("the lead changed")
        revision = status_of(self.leader).header.revision
        for member in self.members:
            wait_for_revision(member, revision)
        hashes = [hash_of(member, revision) for member in self.members]
        for found in hashes[1:]:
            check_equal("hash of the keys", expected=hashes[0], found=found)


@contextmanager
def running_cluster(
    contender: Program,
    folder: Path,
    access: Access = OPEN,
    *,
    size: int = 3,
    delay_seconds: float = 0.0,
    launchers: Sequence[Sequence[str]] = (),
    volumes: Sequence[Path] = (),
) -> Iterator[Cluster]:
    """Start the members without data, and end them afterwards. What they send each other takes `delay_seconds`.

    `launchers` has, for each member, the words before its command, and `volumes` another folder for its data.
    """
    peer_ports = own_ports = {name: free_port() for name in NAMES[:size]}
    with ExitStack() as running:
        if delay_seconds:
            peer_ports = {name: running.enter_context(relay(own_ports[name], delay_seconds)) for name in own_ports}
        started = []
        begin = time.monotonic()
        for name, launcher in zip(own_ports, launchers or [()] * size, strict=True):
            port = free_port()
            home = folder / name
            home.mkdir()
            volume = volumes[NAMES.index(name)] if volumes else home
            command = member_command(contender, volume, name=name, port=port, peer_ports=peer_ports, access=access)
            command.append(f"--listen-peer-urls={access.peer_scheme}://127.0.0.1:{own_ports[name]}")
            log = running.enter_context((home / "log").open("ab"))
            process = start_process([*launcher, *command], log=log)
            running.callback(end_process, process)
            started.append((process, port, home / "log"))
        members = []
        for process, port, log_path in started:
            wait_until_healthy(process, port, log_path, access)
            members.append(Member(process, port, time.monotonic() - begin, access))
        cluster = Cluster(members)
        yield cluster
        for member in cluster.members:  # without those that the scenario has taken out
            member.check_alive()
        # The last members of a cluster would wait for seconds to hand the leadership over.
        for member in members:
            member.process.kill()


def wait_for_leader(members: Sequence[Member]) -> Member:
    """Return the leader once all members report the same one."""
    deadline = time.monotonic() + CHECK_SECONDS_MAX
    while time.monotonic() < deadline:
        answers = [status_of(member) for member in members]
        named = {answer.leader for answer in answers}
        for member, answer in zip(members, answers, strict=True):
            if named == {answer.header.member_id}:
                return member
        time.sleep(ASK_PAUSE_SECONDS)
    raise BenchError(f"the members do not name one leader after {CHECK_SECONDS_MAX:.0f} s")


def wait_for_revision(member: Member, revision: int) -> None:
    deadline = time.monotonic() + CHECK_SECONDS_MAX
    while (found := status_of(member).header.revision) < revision:
        if time.monotonic() > deadline:
            raise BenchError(f"a member is at revision {found}, the leader at {revision}")
        time.sleep(ASK_PAUSE_SECONDS)


def status_of(member: Member) -> rpc_pb2.StatusResponse:
    with asking(member) as channel:
        answer = channel.unary(messages.STATUS_PATH, b"", CHECK_SECONDS_MAX)
    return rpc_pb2.StatusResponse.FromString(answer)


def hash_of(member: Member, revision: int) -> int:
    request = rpc_pb2.HashKVRequest(revision=revision).SerializeToString()
    with asking(member) as channel:
        answer = channel.unary(messages.HASH_KV_PATH, request, CHECK_SECONDS_MAX)
    return int(rpc_pb2.HashKVResponse.FromString(answer).hash)
