"""A simulated cluster whose members find their stores corrupt at a restart, and repair them from any running peer.

The donor's export and the rules (embed.self_repair.rules) are the shipped code; the requests between them are not. The
donor is drawn at random, so it may lag or have no leader, and its snapshot may be old when it arrives. A power cut can
interrupt each write of the repair. If no peer can help, the alarm was false, and the old store must still fit the log.
A member whose log still begins with the first entry may rebuild its store from that instead.
"""

from contextlib import closing, suppress
from typing import Final

from etcdkit.embed.self_repair import rules
from etcdkit.embed.self_repair.donor import export_state
from etcdkit.pb.raft_values import Message, Snapshot
from etcdkit.storage.backend.jobs.runner import JobError
from sim.faults.cues import Rare
from sim.faults.planted import Faults
from sim.world.backend import Database, Tables
from sim.world.backend_jobs import VirtualExport
from sim.world.clock import ProcessKilled, as_any
from sim.world.cluster import SimulatedCluster
from sim.world.disk import Disk
from sim.world.process import SimulatedProcess
from sim.world.wal import VirtualWal

CORRUPT_SHARE: Final = 0.5  # of all restarts
REBUILD_SHARE: Final = 0.5
ATTEMPTS_MAX: Final = 5
ATTEMPT_SECONDS: Final = 0.6


class RepairingCluster(SimulatedCluster):
    """See the top of the file."""

    def _found(self) -> None:
        self._corrupt: set[int] = set()
        self._attempts: dict[int, int] = {}  # the number of each member's current attempt; a late snapshot has another
        self._attempts_total = 0
        super()._found()

    def crash(self, member: int, *, power: bool) -> None:
        if member in self.processes and self.rng.random() < CORRUPT_SHARE:
            self._corrupt.add(member)
        super().crash(member, power=power)

    def start(self, member: int) -> None:
        if member not in self._corrupt:
            super().start(member)
        elif member not in self._attempts and member not in self.removed:
            self.trace.add(member, "corrupt")
            self._attempts[member] = 0
            disk = self.disks[member]
            if not (disk.snapshots or disk.received) and self.rng.random() < REBUILD_SHARE:
                self._rebuild(member)
            else:
                self._attempt(member, 0, ATTEMPTS_MAX)

    def _rebuild(self, member: int) -> None:
        self.disks[member].database = Database()
        self._end_repair(member)
        server = self.processes[member].server
        server.state.applier.rebuild_index = server.recovered.hard_state.commit
        self.cues.give(member, Rare.REBUILD)

    def _attempt(self, member: int, previous: int, attempts_left: int) -> None:
        if self._attempts.get(member) != previous:
            return
        if not attempts_left:
            self._end_repair(member)
            return
        self._attempts_total += 1
        attempt = self._attempts[member] = self._attempts_total
        self.schedule.call_later(ATTEMPT_SECONDS, self._attempt, member, attempt, attempts_left - 1)
        if donors := [each for each in self.running() if not self.network.is_cut(each.member_id, member)]:
            donor = self.rng.choice(donors)
            if donor.server.membership.find_member(member) is not None and not donor.is_stopping:
                donor.loop.enter(lambda: donor.server.tasks.start(self._donate(donor, member, attempt)))

    async def _donate(self, donor: SimulatedProcess, member: int, attempt: int) -> None:
        with suppress(JobError):
            message, export = await export_state(donor.server, member, is_native=True)
            with closing(export):
                assert isinstance(export.job, VirtualExport)
                donor.server.snapshots.note_donated(message, export.size)
                seconds = self.rng.choice((0.001, 0.2))
                self.schedule.call_later(seconds, self._receive, attempt, message, export.job.tables)

    def _receive(self, attempt: int, message: Message, tables: Tables) -> None:
        member, snapshot = message.to, message.snapshot
        assert snapshot is not None
        if self._attempts.get(member) != attempt:
            return
        disk = self.disks[member]
        try:
            # A repair has about five steps.
            install_snapshot(disk, message, tables, self._context.faults, tear=self.rng.randrange(20))
        except rules.Unusable as why:
            assert "another history" not in str(why), why
            self.trace.add(member, "unusable", str(why))
        except ProcessKilled:
            self.trace.add(member, "crash", f"power, {disk.lose_power(self.rng)} sectors lost")
        else:
            self.trace.add(member, "repair", f"snapshot {snapshot.index} of {message.from_}")
            disk.lose_power(self.rng)
            self._end_repair(member)

    def _end_repair(self, member: int) -> None:
        del self._attempts[member]
        self._corrupt.remove(member)
        self.start(member)


def check_fits(disk: Disk, *, index: int, term: int) -> None:
    """Raise Unusable unless a snapshot at this entry continues the disk's log."""
    rules.check_fits(
        index=index,
        term=term,
        recorded=disk.list_recorded(),
        read=lambda older: disk.open_log(Snapshot(b"", older.index, older.term)).contents,
    )


def install_snapshot(disk: Disk, message: Message, tables: Tables, faults: Faults, *, tear: int | None) -> None:
    """Put a donor's snapshot in place of the store. Raise Unusable, or ProcessKilled after `tear` steps."""
    snapshot, start = message.snapshot, disk.find_start()
    assert snapshot is not None
    log = disk.open_log(start)
    disk.sync()
    rules.check_listed(snapshot, message.to)
    check_fits(disk, index=snapshot.index, term=snapshot.term)
    wal = VirtualWal(disk, log, start, faults)
    wal.tear = tear
    disk.received[snapshot.index] = tables
    wal.save_snapshot(snapshot)
    rules.record_snapshot(as_any(wal), log.contents.hard_state, snapshot, message.term)
    disk.snapshots = {index: each for index, each in disk.snapshots.items() if index <= snapshot.index}
    disk.database = Database()
