"""A simulated cluster: its processes, their disks and clients, and how members come and go.

It is the operator: it starts members that died, adds and removes members through the shipped requests, and starts those
that were added.
"""

import random
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass

from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import InvariantError
from etcdkit.pb import rpc_pb2
from etcdkit.pb.raft_values import HardState
from etcdkit.raft.constants import LEADER
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.leases.batch_format import LEASES_BATCH_PATH
from etcdkit.server.leases.revocation_delay import SETTLED_TERM_PATH
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.state.apply.applier import Result
from etcdkit.state.members import Member
from sim.checks.agreement import SharedHistory
from sim.checks.rules.quorum_checks import judge_adding, judge_removal
from sim.faults.cues import Cues, Rare
from sim.faults.planted import Faults
from sim.settings import Settings
from sim.trace import Trace
from sim.workloads.client import SimulatedClient
from sim.workloads.requests import ClientOperation
from sim.workloads.watch_client import WatchClient
from sim.world.clock import ProcessLoop, Schedule
from sim.world.context import Context
from sim.world.disk import CLUSTER_ID, Disk, fresh_disk
from sim.world.http import Application, HttpNetwork
from sim.world.network import Network
from sim.world.process import SimulatedProcess

# How long a client takes to notice a broken connection, at most.
NOTICE_SECONDS_MAX = 0.2
# Latency from a member to a watching client. The same for all, so that responses keep their order.
WATCH_SECONDS = 0.001
# How often the operator looks for members that were added and do not run yet.
LOOK_SECONDS = 0.3
# During the faults, a learner misses this share of those looks. So its promotion may come too early.
LATE_LEARNER_SHARE = 0.5
VISITORS_AT_ONCE = 3
# The mean delay of a founder that starts late.
LATE_FOUNDER_SECONDS = 1.0


@dataclass(slots=True)
class OperatorRequest:
    is_over: bool = False
    has_succeeded: bool = False


class SimulatedCluster:
    """See the top of the file."""

    def __init__(
        self, settings: Settings, rng: random.Random, schedule: Schedule, trace: Trace, faults: Faults
    ) -> None:
        self.settings = settings
        self.rng = rng
        self.schedule = schedule
        self.trace = trace
        self.cues = Cues(trace)
        self.history = SharedHistory(lambda: schedule.now)
        self.history.states.are_checkpoints_stored = settings.lease_checkpoints
        self.network = Network(schedule, trace, random.Random(rng.random()), settings, self.find, self.cluster_of)
        self.operations: list[ClientOperation] = []
        self.clients: list[SimulatedClient] = []
        self.watchers: list[WatchClient] = []
        self.disks: dict[int, Disk] = {}
        self.processes: dict[int, SimulatedProcess] = {}
        self.removed: set[int] = set()
        # For each requested change: the voters that its quorum check saw, and the URL to add or the id to remove.
        self._checked: set[tuple[frozenset[int], str | int]] = set()
        self._absent_urls: set[str] = set()  # of members that were added and never start
        # Mean delays before a member that died by itself restarts; one of them is drawn.
        self.restart_seconds: tuple[float, ...] = (0.05, 1.0)
        versions = settings.founding_versions
        self.behave_as = dict(enumerate((max(versions), *versions))) if versions else {}  # see Context
        self._incarnations = 0
        self._hosts: dict[str, int] = {}  # host name -> member id
        self._streams: dict[int, tuple[int, WatchClient]] = {}  # stream -> (member, its client)
        self._context = Context(
            schedule=schedule,
            network=self.network,
            http=HttpNetwork(
                schedule,
                random.Random(rng.random()),
                delay_seconds=settings.delay_seconds,
                is_cut=self.network.is_cut,
                find=self._find_application,
                missing_paths=(LEASES_BATCH_PATH, SETTLED_TERM_PATH) if settings.poses_as_upstream else (),
            ),
            history=self.history,
            trace=trace,
            cues=self.cues,
            settings=settings,
            faults=faults,
            behave_as=self.behave_as,
            announced={},
            on_result=self._on_result,
            on_watch=self._on_watch,
        )
        self._found()
        schedule.call_later(LOOK_SECONDS, self._start_added)
        schedule.call_later(LOOK_SECONDS, self._refuse_removed)

    # -- members

    def _found(self) -> None:
        """Create the disks of the first members, with the same committed entries, and start the members.

        Late founders have the lowest ids, so the first of those entries name only them.
        """
        members = tuple(
            [Member(id=number, peer_urls=(self._make_url(),)) for number in range(1, self.settings.members + 1)]
        )
        for member in members[: self.settings.late_founders]:
            self._add_disk(member, _make_joiner_disk(members))
            self.schedule.call_later(self.rng.expovariate(1 / LATE_FOUNDER_SECONDS), self.start, member.id)
        for member in members[self.settings.late_founders :]:
            new_cluster = NewCluster(member_id=member.id, cluster_id=CLUSTER_ID, members=members)
            self._add_disk(member, fresh_disk(new_cluster.entries(), new_cluster.hard_state()))
            self.start(member.id)

    def _make_url(self) -> str:
        """Return a peer URL that no member had before."""
        host = f"member-{len(self._hosts) + 1}"
        self._hosts[host] = 0
        return f"http://{host}:2380"

    def _add_disk(self, member: Member, disk: Disk) -> None:
        self._hosts[_host_of(member.peer_urls[0])] = member.id
        self.disks[member.id] = disk
        if member.id != len(self.disks):
            self.trace.names[member.id] = len(self.disks)

    def find(self, member: int) -> SimulatedProcess | None:
        return self.processes.get(member)

    def cluster_of(self, member: int) -> int:
        return CLUSTER_ID

    def _find_application(self, host: str) -> tuple[int, tuple[ProcessLoop, Application] | None]:
        member = self._hosts.get(host, 0)
        process = self.processes.get(member)
        return member, None if process is None else (process.loop, process.application)

    def addresses(self) -> list[int]:
        """Return those between whom the network can be cut."""
        return sorted(self.processes)

    def running(self) -> Iterator[SimulatedProcess]:
        """Yield the processes that are neither paused nor dead, by id."""
        return (process for _, process in sorted(self.processes.items()) if process.loop.is_alive)

    def leader(self) -> SimulatedProcess | None:
        """Return the leader of the newest term among the running members."""
        leaders = [process for process in self.running() if process.server.raft_core.role == LEADER]
        return max(leaders, key=lambda process: process.server.raft.term, default=None)

    def start(self, member: int) -> None:
        """Start a member, unless it runs or was removed."""
        if member in self.processes or member in self.removed:
            return
        self._incarnations += 1
        disk, torn_tails = self.disks[member], self.disks[member].torn_tails
        process = self._make_process(member, disk, random.Random(self.rng.random()))
        if disk.torn_tails > torn_tails:
            self.cues.give(member, Rare.RESTART_WITH_TORN_RECORD)
        recovered = process.server.recovered
        self.trace.add(
            member,
            "start",
            f"incarnation {process.incarnation} snapshot {recovered.snapshot.index} "
            f"log {process.server.raft.last_index} {recovered.hard_state} store {process.backend.consistent_index}",
        )
        self.processes[member] = process
        process.start()

    def _make_process(self, member: int, disk: Disk, rng: random.Random) -> SimulatedProcess:
        return SimulatedProcess(self._context, member, self._incarnations, disk, rng, self._on_exit)

    def crash(self, member: int, *, power: bool) -> None:
        process = self.processes.pop(member, None)
        if process is not None:
            lost = process.kill(power=power)
            self.trace.add(member, "crash", f"{'power' if power else 'kill'}, {lost} sectors lost")
            self._break_connections(member)
            for other in sorted(self.processes):
                if not power and not self.network.is_cut(member, other):
                    self.network.refuse(member, other)

    def stop(self, member: int) -> None:
        """Begin to shut a member down in order; `_on_exit` follows."""
        process = self.processes.get(member)
        if process is not None and not process.is_stopping:
            self.trace.add(member, "stop")
            process.stop()

    def end(self) -> None:
        """End all processes, after a run: their tasks must not go on when Python collects them."""
        for process in self.processes.values():
            process.loop.kill()

    def start_election(self, candidate: SimulatedProcess, *, supporters: Sequence[SimulatedProcess] = ()) -> None:
        """Let a member campaign now. Its supporters forget their leader, as if their clocks had jumped."""
        self.trace.add(candidate.member_id, "campaign")
        for supporter in supporters:
            supporter.server.raft.forget_leader()
            supporter.server.raft_loop.schedule()
        candidate.server.observer.on_election_due()
        candidate.server.observer.leading.note_clock_jump()
        candidate.server.raft.campaign()
        candidate.server.raft_loop.schedule()

    def _break_connections(self, member: int) -> None:
        for client in self.clients:
            operation = client.waiting
            if operation is not None and operation.member == member:
                self.schedule.call_later(self.rng.random() * NOTICE_SECONDS_MAX, client.give_up, operation)
        for stream, (host, watcher) in list(self._streams.items()):
            if host == member:
                del self._streams[stream]
                watcher.lose(stream)

    def _on_exit(self, process: SimulatedProcess) -> None:
        """A process ended: stopped, removed, or killed in the middle of a write."""
        member = process.member_id
        if self.processes.get(member) is not process:
            return
        if process.is_removed:
            self.removed.add(member)
        self.crash(member, power=self.rng.random() < 0.8)
        if not process.is_removed:
            self.schedule.call_later(
                self.rng.expovariate(1 / self.rng.choice(self.restart_seconds)), self.start, member
            )

    # -- the operator's requests

    def ask_member[T](
        self,
        member: SimulatedProcess,
        what: str,
        request: Callable[[], Awaitable[T]],
        is_right: Callable[[T], bool] = lambda result: True,
    ) -> OperatorRequest:
        """Let a member carry out an operator's request. An error is only noted; a result must be right."""
        state = OperatorRequest()

        async def work() -> None:
            try:
                result = await request()
            except EtcdError as error:
                self.trace.add(member.member_id, "refuse", f"{what}: {type(error).__name__}")
            else:
                self.trace.add(member.member_id, "done", what)
                state.has_succeeded = True
                if not is_right(result):
                    self.schedule.fail(InvariantError(f"{member.member_id} answered '{what}' with {result}"))
            state.is_over = True

        self.trace.add(member.member_id, "propose", what)
        member.loop.enter(lambda: member.loop.create_task(work()))
        return state

    def add_member(self, through: SimulatedProcess, *, is_learner: bool, is_absent: bool = False) -> None:
        """Add a member. It starts once it is in the configuration: see `_start_added`; but an absent one never does."""
        url = self._make_url()
        self._checked.add((frozenset(through.server.raft.conf_state.voters), url))
        if is_absent:
            self._absent_urls.add(url)
        changes, observed = through.server.cluster.reconfiguration, through.server.observed
        self.ask_member(
            through,
            f"add {url}",
            lambda: judge_adding(observed, changes.add_member((url,), is_learner=is_learner), is_learner=is_learner),
            lambda result: result[0] in result[1],
        )

    def promote_member(self, through: SimulatedProcess, learner: int) -> OperatorRequest:
        """Promote a learner. It must have run by then: only one that has most of the log is promoted."""
        changes = through.server.cluster.reconfiguration
        return self.ask_member(
            through,
            f"promote {learner}",
            lambda: changes.promote_member(learner, recheck=always_permitted),
            lambda members: learner in self.disks and learner in [m.id for m in members if not m.is_learner],
        )

    def move_member(self, through: SimulatedProcess, member: int) -> OperatorRequest:
        """Give a member that has run another peer URL. The old one still leads to it."""
        url = self._make_url()
        self._hosts[_host_of(url)] = member
        changes = through.server.cluster.reconfiguration
        return self.ask_member(
            through,
            f"move {member}",
            lambda: changes.update_member(member, (url,)),
            lambda members: (member, (url,)) in [(known.id, known.peer_urls) for known in members],
        )

    def move_leader(self, leader: SimulatedProcess, transferee: int) -> OperatorRequest:
        transfer = leader.server.cluster.leader_transfer
        self.trace.add(leader.member_id, "transfer", f"to {transferee}")
        return self.ask_member(leader, f"lead {transferee}", lambda: transfer.move_leader(transferee))

    def has_lost_quorum_by_race(self) -> bool:
        """Return whether the voters that ever ran are no majority, after two changes that did not see each other.

        As in etcd, a change is checked when it is requested, not when it is applied.
        """
        server = max([process.server for process in self.processes.values()], key=lambda one: one.raft.applied_index)
        voters = server.raft.conf_state.voters
        urls = {url for member in server.membership.get_members() for url in member.peer_urls}
        seen = [old for old, what in self._checked if what in urls or (what in old and what not in voters)]
        return len(set(seen)) < len(seen) and 2 * sum(voter in self.disks for voter in voters) <= len(voters)

    def remove_member(self, through: SimulatedProcess, member: int) -> None:
        self._checked.add((frozenset(through.server.raft.conf_state.voters), member))
        changes = through.server.cluster.reconfiguration
        self.ask_member(
            through,
            f"remove {member}",
            lambda: judge_removal(
                through.server.observed, changes.remove_member(member, recheck=always_permitted), member
            ),
            lambda members: member not in [known.id for known in members],
        )

    def _start_added(self) -> None:
        """Start the members that are in the member list and never ran. There may be no leader without them."""
        self.schedule.call_later(LOOK_SECONDS, self._start_added)
        newest = max(self.running(), key=lambda process: process.server.raft.applied_index, default=None)
        if newest is None:
            return
        members = newest.server.membership.get_members()
        for member in members:
            if member.id in self.disks or not self._absent_urls.isdisjoint(member.peer_urls):
                continue
            may_be_late = member.is_learner and self._context.is_chaos
            if not (may_be_late and self.rng.random() < LATE_LEARNER_SHARE):
                self._add_disk(member, _make_joiner_disk(members))
                self.start(member.id)

    def _refuse_removed(self) -> None:
        """Tell removed members of it: in production they dial the others again and again, and are refused."""
        self.schedule.call_later(LOOK_SECONDS, self._refuse_removed)
        for process in self.running():
            for other in self.running():
                if other is not process and other.server.peers.is_removed(process.member_id):
                    self.network.tell_removed(other.member_id, process.member_id)

    # -- clients

    def add_client(self, rng: random.Random) -> SimulatedClient:
        client = SimulatedClient(
            len(self.clients),
            self.schedule,
            self.trace,
            rng,
            self.settings,
            self.operations,
            ask=self.ask,
            choose_member=self.choose_member,
        )
        self.clients.append(client)
        return client

    def send_visitors(self, member: int) -> None:
        """Send some requests to a member now. The usual clients may all be waiting for other members."""
        for _ in range(VISITORS_AT_ONCE):
            self.add_client(random.Random(self.rng.random())).visit(member)

    def ask(self, member: int, operation: ClientOperation) -> bool:
        """Send an operation to a member; return False if the member is down."""
        process = self.processes.get(member)
        if process is None:
            return False
        if process.server.raft.is_removed_leader and not self._context.is_chaos:
            self.removed.add(member)  # It refuses writes from now on, so healing must not wait for it.
        process.submit(operation)
        return True

    def choose_member(self, rng: random.Random) -> int:
        return rng.choice(sorted(self.processes) or sorted(self.disks))

    def connect(self, watcher: WatchClient, rng: random.Random) -> SimulatedProcess | None:
        """Give a watching client a member and a new stream; return None if no member runs."""
        processes = list(self.running())
        if not processes:
            return None
        process = rng.choice(processes)
        watcher.stream = self.trace.counts["watch"] + 1
        self._streams[watcher.stream] = (process.member_id, watcher)
        return process

    def _on_result(self, number: int, result: Result) -> None:
        operation = self.operations[number - 1]
        self.clients[operation.client].take_result(operation, result)

    def _on_watch(self, stream: int, response: rpc_pb2.WatchResponse) -> None:
        if stream in self._streams:
            self.schedule.call_later(WATCH_SECONDS, self._streams[stream][1].take, stream, response)


def _make_joiner_disk(members: Sequence[Member]) -> Disk:
    disk = fresh_disk([], HardState())
    disk.remotes = tuple(members)
    return disk


def _host_of(url: str) -> str:
    return url.removeprefix("http://").removesuffix(":2380")
