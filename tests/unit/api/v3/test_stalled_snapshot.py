"""A download that is not read gives its disk space back when the member needs it."""

import hashlib
from contextlib import asynccontextmanager

import pytest

from etcdkit.api.v3 import maintenance
from etcdkit.base.errors import ABORTED
from etcdkit.pb.rpc_pb2 import SnapshotResponse
from etcdkit.server.requests.recheck import always_permitted
from tests.support.event_loop import run, until
from tests.support.small_disk import MIB, small_disk
from tests.unit.api.v3.fake_call import FakeCall
from tests.unit.api.v3.unary_call import open_api, put

pytestmark = pytest.mark.slow(order=3)

STORE_MIB = 8
ENOUGH_MIB = STORE_MIB + 256 + 3
SHORT_MIB = STORE_MIB + 256 - 3


class Clock:
    now = 0.0
    reads = 0

    def monotonic(self):
        self.reads += 1
        return self.now


class Download:
    def __init__(self, api, clock):
        self.call = FakeCall(room=1)
        self._clock = clock
        self._stream = api.maintenance.snapshot(self.call)
        self._stream.on_message(b"")

    async def stall(self, seconds):
        """Return when the member has seen that the time has passed."""
        await until(lambda: len(self.call.written) >= maintenance.QUEUED_BLOBS)
        self._clock.now += seconds
        reads = self._clock.reads
        await until(lambda: self._clock.reads > reads)

    async def read_some(self):
        wanted = len(self.call.written) + maintenance.QUEUED_BLOBS
        self._stream.on_drain()
        await until(lambda: len(self.call.written) == wanted or self.call.status is not None)

    async def end(self):
        """Read the rest, and return the status. A success must have the right hash."""
        while self.call.status is None:
            await self.read_some()
        if self.call.status == (0, ""):
            *blobs, digest = [SnapshotResponse.FromString(message).blob for message in self.call.written]
            assert hashlib.sha256(b"".join(blobs)).digest() == digest
        return self.call.status


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(maintenance, "time", clock)
    return clock


@pytest.fixture
def disk(tmp_path):
    with small_disk(tmp_path / "disk", 450 * MIB) as disk:
        yield disk


def has_freed_old_store(backend):
    """A thread removes the replaced store. If that came later, it would add to the free space."""
    backend._cleanup.sweep()
    return not backend._cleanup.holds_space


@asynccontextmanager
async def filled_api(disk, free_mib):
    async with open_api(disk.path / "data") as api:
        for number in range(STORE_MIB):
            await put(api, b"%d" % number, bytes(MIB))
        await api.server.upkeep.maintenance.defragment(recheck=always_permitted)
        await until(lambda: has_freed_old_store(api.server.backend))
        disk.leave_free(free_mib * MIB)
        yield api


@pytest.mark.parametrize(
    ("free_mib", "seconds", "cause"),
    [(4, 60, "disk space"), (SHORT_MIB, 60, "disk space"), (ENOUGH_MIB, 900, "too long")],
)
def test_a_stalled_download_is_aborted(disk, clock, free_mib, seconds, cause):
    async def scenario():
        async with filled_api(disk, free_mib) as api:
            download = Download(api, clock)
            await download.stall(seconds)
            code, text = await download.end()
            assert code == ABORTED and cause in text

    run(scenario())


@pytest.mark.parametrize(("free_mib", "seconds"), [(4, 59), (ENOUGH_MIB, 899)])
def test_shorter_pauses_do_not_add_up(disk, clock, free_mib, seconds):
    async def scenario():
        async with filled_api(disk, free_mib) as api:
            download = Download(api, clock)
            await download.stall(seconds)
            await download.read_some()
            await download.stall(seconds)
            assert await download.end() == (0, "")

    run(scenario())


def test_the_limit_follows_the_free_space(disk, clock):
    async def scenario():
        async with filled_api(disk, ENOUGH_MIB) as api:
            first = Download(api, clock)
            await first.stall(300)
            assert first.call.status is None
            disk.leave_free(SHORT_MIB * MIB)
            await first.stall(1)
            assert (await first.end())[0] == ABORTED

            disk.leave_free(ENOUGH_MIB * MIB)
            second = Download(api, clock)
            await second.stall(300)
            assert await second.end() == (0, "")

    run(scenario())
