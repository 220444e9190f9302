"""A cluster that grows old under load and routine work. No safeguard may harm it, and every promise must hold.

ETCDKIT_SOAK_MINUTES sets the duration, ETCDKIT_SOAK_SEED the order of the work, and ETCDKIT_SOAK_FORM the members:

    ours        three of ours
    upgrade     three of the previous release, which are upgraded midway
    upstream    two of ours, and one of upstream 3.5
    tight       three of ours, with little memory, disk and quota, and with maintenance that overlaps

Availability depends on the machine. Without a duration, the run is one test among many, and only reports it.
"""

import asyncio
import os
import random
import time

import pytest

from tests.soak import limits, usage
from tests.soak.availability import Availability
from tests.soak.backups import check_last_backup, running_archiver
from tests.soak.cluster import MEASURING, retry, running_soak_board
from tests.soak.go_load import GoLoad
from tests.soak.ledger import Ledger
from tests.soak.load import Load
from tests.soak.locks import Lock, contend
from tests.soak.routine import ELDER, Routine
from tests.support.machine import build_go_program, go_etcd, released_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, until, wait_until

pytestmark = [pytest.mark.slow(order=1), pytest.mark.full]

MINUTES = float(os.environ.get("ETCDKIT_SOAK_MINUTES") or 3)
HAS_THE_MACHINE = "ETCDKIT_SOAK_MINUTES" in os.environ
FORM = os.environ.get("ETCDKIT_SOAK_FORM") or "ours"
SEED = int(os.environ.get("ETCDKIT_SOAK_SEED") or (os.getpid() if HAS_THE_MACHINE else 1))
# In each wave the store grows to the peak, and shrinks again.
WAVES = max(3, int(MINUTES / 10)) if MINUTES >= 10 else 2
# With less, the tight form's quota would leave too little room for the other writes.
PEAK_BYTES = int(min(500, max(25 * MINUTES, 200 if FORM == "tight" else 0)) * usage.MB)
GROWTH_STEP_BYTES = 100 * usage.MB
# No member of a healthy cluster logs these. A repair would hide a false alarm.
ALARMS = ("Traceback", "failed to scrub", "self-repair: ")


@pytest.mark.timeout(MINUTES * 60 + 1200)
def test_a_cluster_grows_old(tmp_path, caplog):
    caplog.set_level("ERROR", "etcdkit.client")  # it warns of each cancelled call
    assert FORM in ("ours", "upgrade", "upstream", "tight"), f"there is no form {FORM!r}"
    first = released_etcd() if FORM == "upgrade" else ours_binary("etcd")
    upstream = go_etcd("3.5.37") / "etcd" if FORM == "upstream" else None
    options = limits.tight_options(PEAK_BYTES) if FORM == "tight" else {}
    go_program = build_go_program("paced_load", tmp_path)
    print(f"\nsoak: {FORM}, {MINUTES:g} minutes, seed {SEED}, in {tmp_path}")

    async def soak():
        async with running_soak_board(tmp_path, [first, first, upstream or first], **options) as board:
            with running_archiver(board.cluster) as archiver:
                await Soak(board, upstream, await board.read_term()).run(archiver, go_program)

    asyncio.run(soak())


class Soak:
    def __init__(self, board, upstream, term):
        self.board = board
        self.ledger = Ledger(board.size)
        self.availability = Availability(term)
        self.load = Load(board, self.ledger, self.availability, random.Random(SEED))
        self.routine = Routine(self.load, upstream, random.Random(SEED))
        if FORM == "tight":
            self.routine.steps += [self.routine.overlap_maintenance] * 4
        self._limited = [member for member in board.members if member.memory]
        self._steps = self.routine.shuffled()
        self._steps_left = set(self.routine.steps)
        self._samples = []
        self._probe = usage.MemoryProbe(board.members[ELDER])
        self._began_at = time.monotonic()

    async def run(self, archiver, go_program):
        MEASURING.set(self.availability)
        async with asyncio.TaskGroup() as tasks:
            observers = [self._supervise(), *map(self.load.watch, range(self.board.size))]
            observing = [tasks.create_task(each) for each in observers]
            try:
                await self._run_load(go_program)
            finally:
                violations = self.availability.find_violations()
                print(self.availability.report(), *map(limits.describe_memory, self._limited), *violations, sep="\n")
            await self._wait_settled()
            await check_last_backup(archiver, self.board.folder, self.ledger)
            await self._restart_all_and_compare()
            for task in observing:
                task.cancel()
        self._check_logs()
        assert not limits.find_violations(self._limited)
        if HAS_THE_MACHINE:
            assert not violations
        counts = self.ledger.counts
        for kind in ("puts", "leases", "locks", "repeated lock calls", "v2 writes", "Go calls"):
            assert counts[kind], counts
        self._say("passed: " + ", ".join(f"{count} {kind}" for kind, count in sorted(counts.items())))

    async def _run_load(self, go_program):
        lock, go_load = Lock(b"locks/contended"), GoLoad(self.load, go_program, self.board.members[ELDER])
        async with asyncio.TaskGroup() as clients:
            for client in [*self.load.clients(), go_load.run(), *(contend(self.load, lock) for _ in range(3))]:
                clients.create_task(client)
            for wave in range(WAVES):
                await self._run_wave(wave)
            self.availability.end(await self.board.read_term())
            self.load.is_stopping = True

    def _elapsed(self):
        return time.monotonic() - self._began_at

    def _say(self, text):
        print(f"{self._elapsed() / 60:5.1f} min, {self.load.bulk_bytes // usage.MB:3} MB: {text}", flush=True)

    async def _supervise(self):
        while True:
            self.board.check_alive()
            self.ledger.check()
            self._probe.sample()
            await asyncio.sleep(0.5)

    async def _do(self, step):
        name = step.__name__.replace("_", " ")
        self._say(name)
        self._steps_left.discard(step)
        await self.routine.begin(name)
        await step()
        await asyncio.sleep(2)
        await self.routine.begin("between steps")

    async def _run_wave(self, wave):
        load, wave_seconds, is_last = self.load, MINUTES * 60 / WAVES, wave == WAVES - 1
        load.bulk_bytes_wanted = PEAK_BYTES
        while self._elapsed() < (wave + 0.5) * wave_seconds:
            await self._do(next(self._steps))
        # A deadline for each step, not for the whole growth: that takes minutes on a busy machine.
        while load.bulk_bytes < PEAK_BYTES:
            await self._wait_grown(min(load.bulk_bytes + GROWTH_STEP_BYTES, PEAK_BYTES))
        if FORM == "upgrade" and wave == (WAVES - 1) // 2:
            await self._do(self.routine.upgrade)
        # A short run does most of its work here, where the store is largest.
        while is_last and self._steps_left:
            await self._do(next(self._steps))
        await until(self.routine.compare_hashes)
        load.bulk_bytes_wanted = 0
        while self._elapsed() < (wave + 1) * wave_seconds:
            await self._do(next(self._steps))
        await until(lambda: not load.bulk_bytes)
        await self._check_usage(is_last)

    async def _wait_grown(self, size):
        await until(lambda: self.load.bulk_bytes >= size)

    async def _check_usage(self, is_last):
        await self.routine.begin("shrink")
        await self._wait_watched()
        await self.routine.compact(ELDER)
        await self.routine.defragment(ELDER)
        elder = self.board.members[ELDER]
        await asyncio.sleep(2)  # old files are removed in the background
        if is_last:
            await asyncio.to_thread(
                wait_until,
                lambda: not usage.find_growth(self._samples, usage.measure(elder)),
                lambda: f"{usage.measure(elder)} to level off at {self._samples}",
            )
        self._samples.append(usage.measure(elder))
        self._say(f"{elder.name} uses {self._samples[-1]}")
        self._say(f"its memory during this wave: {self._probe.end_wave()}")

    async def _wait_watched(self):
        async with self.board.client() as client:
            revision = (await retry(client.kv.put, b"watched")).header.revision
        await until(lambda: min(self.ledger.watched) >= revision)
        await until(lambda: self.load.is_stopping or self.load.go_watched >= revision)

    async def _wait_settled(self):
        await self._wait_watched()
        await until(lambda: not self.ledger.has_leased_keys())
        await self._wait_watched()
        await until(lambda: self.board.members[ELDER].count("scrubbed the store"))

    async def _restart_all_and_compare(self):
        board, numbers = self.board, range(self.board.size)
        await asyncio.gather(*map(board.stop, numbers))
        for member in board.members:
            await self.routine.check_offline(member)
        for number in numbers:
            board.start(number)
        await board.wait_serving()
        await until(self.routine.compare_hashes)
        for number in numbers:
            await until(lambda number=number: asyncio.to_thread(self.load.increment_v2, number))
            async with board.client(number, command_timeout=PATIENCE_SECONDS) as client:
                await retry(self.ledger.check_content, client)
                assert not (await retry(client.maintenance.alarms)).alarms

    def _check_logs(self):
        for member in self.board.members:
            lines = member.log_path.read_text(errors="replace").splitlines()
            assert not [line for line in lines if any(alarm in line for alarm in ALARMS)], member.name
