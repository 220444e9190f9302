"""Runs whose faults come from a script instead of the nemesis. Healing and the verdict are those of every run.

A script waits for states, not for moments, so it reaches its case whatever the seed and the members' timing are.
"""

from contextlib import contextmanager
from dataclasses import replace

from sim.faults.nemesis import Nemesis
from sim.faults.planted import NO_FAULTS
from sim.runs.cluster import Run
from sim.settings import Settings
from sim.workloads.requests import OK, Put
from sim.world.network import copy_message

WAIT_SECONDS_MAX = 60.0
# Until the script or the healing ends it.
FOREVER_SECONDS = 1000.0
# Nothing happens by chance. Without pre-vote and check-quorum, an old leader stays while a new one is elected.
CALM = Settings(
    members=3,
    troubles=(),
    trouble_seconds=1.0,
    chaos_seconds=0.0,
    clients=0,
    watchers=0,
    keys=2,
    value_bytes=0,
    think_seconds=0.1,
    loss=0.0,
    duplication=0.0,
    reordering=0.0,
    delay_seconds=0.005,
    sync_seconds=0.005,
    is_disk_busy=True,
    commit_interval_seconds=0.1,
    commit_seconds=0.05,
    congested_steps=1_000_000,
    snapshot_count=10_000,
    catchup_entries=1,
    entries_per_message_bytes=1 << 20,
    inflight_messages=512,
    pre_vote=False,
    check_quorum=False,
    read_share=0.5,
    compaction_share=0.0,
    clock_skew=0.0,
    strict_reconfig_check=False,
)


class CaseNotReached(BaseException):
    """The script is stuck. Not an Exception, which a run would report as a fault that it has found."""


def script(**settings):
    """Make a function of a run into a script, with these changes to the calm settings."""

    def decorate(function):
        function.settings = replace(CALM, **settings)
        return function

    return decorate


class ScriptedRun(Run):
    """What a script can do. Members are given by their processes."""

    def __init__(self, play, seed, faults=NO_FAULTS):
        super().__init__(seed, faults, play.settings)
        self._play = play

    def _make_nemesis(self, cluster, rng):
        return Nemesis(cluster, rng)  # Also with auto-join: without troubles, it only heals.

    def _run_chaos(self):
        self._play(self)

    # -- time

    def sleep(self, seconds):
        self.schedule.run_until(self.schedule.now + seconds)

    def wait(self, condition):
        if not condition() and not self.schedule.run_until(self.schedule.now + WAIT_SECONDS_MAX, condition):
            raise CaseNotReached("\n".join(self.trace.lines(40)))

    def wait_idle(self):
        """Wait until all members have published their names and applied everything. Return them, the leader first."""
        cluster = self.cluster

        def is_idle(server):
            has_names = all(member.client_urls for member in server.membership.get_members())
            return has_names and server.raft.applied_index == cluster.leader().server.raft_core.log.last_index

        self.wait(lambda: self._is_led(cluster) and all(is_idle(each.server) for each in cluster.running()))
        return sorted(cluster.running(), key=lambda each: each is not cluster.leader())

    # -- clients

    def send(self, member, request):
        """Return the operation, without waiting for its answer."""
        client = self._make_client(self.cluster)
        client.is_stopped = True
        operation = client.request(request)
        client.member = operation.member = member.member_id
        return operation

    def ask(self, member, request):
        operation = self.send(member, request)
        self.wait(lambda: operation.outcome == OK)
        self.schedule.step()  # Histories count events: the next request must be in a later one.
        return operation

    def new_put(self):
        return Put(b"k", (b"v%d" % len(self.cluster.operations)).ljust(self.settings.value_bytes, b"."))

    def put(self, member, count=1):
        for _ in range(count):
            self.ask(member, self.new_put())

    def append(self, leader, member):
        """Send a put, and return its operation as soon as the member has the entry in memory."""
        index = leader.server.raft_core.log.last_index
        operation = self.send(leader, self.new_put())
        self.wait(lambda: member.server.raft_core.log.last_index > index)
        return operation

    # -- faults

    def isolate(self, *members):
        """Separate these from all others. It replaces the partition before."""
        side, everyone = {member.member_id for member in members}, self.cluster.addresses()
        self.cluster.network.cut = {(a, b) for a in everyone for b in everyone if (a in side) != (b in side)}

    def reconnect(self):
        self.cluster.network.cut.clear()

    def campaign(self, member):
        member.server.observer.leading.note_clock_jump()
        member.server.raft.campaign()
        member.server.raft_loop.schedule()

    def elect(self, member):
        """Return when it leads, and has applied the first entry of its term."""
        raft = member.server.raft
        self.campaign(member)
        self.wait(lambda: raft.is_leader and raft.applied_term == raft.term)

    def restart(self, member, *, power=False):
        """Crash it, if it runs. Return its new process."""
        self.cluster.crash(member.member_id, power=power)
        self.cluster.start(member.member_id)
        return self.cluster.find(member.member_id)

    @contextmanager
    def holding(self, is_held):
        """Collect these messages in a list instead of sending them. They are lost unless `deliver` gets them."""
        network, held = self.cluster.network, []
        send = network.send
        network.send = lambda message: held.append(copy_message(message)) if is_held(message) else send(message)
        yield held
        network.send = send

    def deliver(self, *messages):
        for message in messages:
            self.cluster.find(message.to).receive(copy_message(message), None)
