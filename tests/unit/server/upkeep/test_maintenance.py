"""Maintenance requests: one that fails does not stop the member."""

import asyncio
import hashlib
import os
import resource
import signal
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2
from etcdkit.server.upkeep.maintenance import Maintenance
from etcdkit.storage.backend import map_size
from etcdkit.storage.backend.jobs.child import Child
from tests.support.event_loop import run
from tests.support.server.member_on_disk import MemberOnDisk, open_member

pytestmark = pytest.mark.slow


@asynccontextmanager
async def open_leader(directory: Path) -> AsyncIterator[tuple[Maintenance, MemberOnDisk]]:
    async with open_member(directory) as member:
        await member.elect()
        yield member.upkeep.maintenance, member


async def download(maintenance: Maintenance) -> list[rpc_pb2.SnapshotResponse]:
    return [response async for response in maintenance.snapshot()]


def test_a_snapshot_is_the_whole_file_and_its_hash(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leader(tmp_path) as (maintenance, member):
            *blobs, last = await download(maintenance)
            content = b"".join(response.blob for response in blobs)

            assert last.blob == hashlib.sha256(content).digest()
            assert blobs[0].remaining_bytes == len(content) - len(blobs[0].blob)
            assert sorted(os.listdir(member.folders.snap)) == ["db", "db-lock"]

    run(scenario())


def test_a_snapshot_whose_child_process_dies_fails_alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Child, "open_store", lambda child, *_: child.process.kill())

    async def scenario() -> None:
        async with open_leader(tmp_path) as (maintenance, member):
            with pytest.raises(EtcdError, match="^export: "):
                await download(maintenance)

            assert sorted(os.listdir(member.folders.snap)) == ["db", "db-lock"]

    run(scenario())


def test_a_snapshot_without_a_free_descriptor_fails_alone(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leader(tmp_path) as (maintenance, _):
            limits = resource.getrlimit(resource.RLIMIT_NOFILE)
            with pytest.raises(EtcdError, match="^snapshot: "):
                resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
                try:
                    await download(maintenance)
                finally:
                    resource.setrlimit(resource.RLIMIT_NOFILE, limits)
            assert await download(maintenance)

    run(scenario())


@pytest.mark.parametrize("ending", ["child", "client"])
def test_a_snapshot_that_ends_half_way_leaves_no_child(tmp_path: Path, ending: str) -> None:
    async def scenario() -> None:
        async with open_leader(tmp_path) as (maintenance, member):
            member.store.put(b"large", bytes(8 << 20))
            member.backend.end_batch()
            responses: Any = maintenance.snapshot()
            await anext(responses)
            job: Any = member.backend._jobs._jobs[0]
            if ending == "client":
                job._child.process.send_signal(signal.SIGSTOP)  # or it may end by the closed stream before the kill
                await responses.aclose()
            else:
                job._child.process.kill()
                with pytest.raises(EtcdError, match="^snapshot: export: .* killed by SIGKILL"):
                    async for _ in responses:
                        pass

            await member.wait_jobs_over()
            assert job._child.process.returncode == -signal.SIGKILL

    run(scenario())


def test_the_status_shows_an_alarm_of_an_unknown_type(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_leader(tmp_path) as (maintenance, member):
            member.state.alarms.activate(7, 99)
            member.state.alarms.activate(8, rpc_pb2.NOSPACE)
            member.backend.end_batch()

            assert list(maintenance.status().errors) == ["memberID:8 alarm:NOSPACE ", "memberID:7 alarm:99 "]

    run(scenario())


def test_new_hashes_wait_until_the_map_has_grown(tmp_path, monkeypatch):
    monkeypatch.setattr(map_size, "ROOM_BYTES_MIN", 1 << 20)

    async def scenario():
        async with open_member(tmp_path, quota_backend_bytes=1 << 20) as member:
            await member.elect()
            backend, maintenance = member.backend, member.upkeep.maintenance
            first = backend.version.env.info()["map_size"]
            view = backend.open_view()  # as of an earlier hash
            member.store.put(b"k", bytes(first // 2))
            backend.end_batch()
            backend.flush()
            hashes = [asyncio.ensure_future(call) for call in (maintenance.hash(), maintenance.hash_kv(0))]
            for _ in range(100):
                await asyncio.sleep(0)
            assert backend.version.pins == 1 and not any(task.done() for task in hashes)

            view.close()
            member.raft_loop.schedule()
            await asyncio.gather(*hashes)

            assert backend.version.env.info()["map_size"] > first

    run(scenario())
