"""A maintenance task that cannot get what it needs names the cause, leaves nothing, and works at the next try."""

import errno
import os
import socket
import subprocess
import tempfile
import threading
from itertools import count

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.base.loop.tasks import run_on_thread
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.server.upkeep import compaction_runner
from etcdkit.storage.backend.jobs.child import Child
from etcdkit.storage.maintenance_rules import Task
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import open_member
from tests.support.small_disk import MIB, small_disk
from tests.unit.log_lines import Lines, logger_with
from tests.unit.server.upkeep.aged_member import aged_member, compact

pytestmark = pytest.mark.slow(order=5)

NO_THREAD = "can't start new thread"


def refuse_thread(*arguments):
    raise RuntimeError(NO_THREAD)


def refuse(number):
    def fail(*arguments):
        raise OSError(number, os.strerror(number))

    return fail


def kill(child, request):
    child.process.kill()
    child.process.wait()


# What is called, how it fails, and what the error must say.
FAULTS = [
    (threading.Thread, "start", refuse_thread, NO_THREAD),
    (subprocess, "Popen", refuse(errno.EAGAIN), "cannot start a child process"),
    (tempfile, "TemporaryFile", refuse(errno.ENOSPC), "No space left"),
    (socket, "socketpair", refuse(errno.EMFILE), "Too many open files"),
    (Child, "send", kill, "killed by SIGKILL"),
]


def fail_call(patch, number):
    """Let one of all the calls in FAULTS fail. The returned list then gets the expected text."""
    calls, causes = count(), []

    def wrap(original, fail, cause):
        def call(*arguments, **options):
            if next(calls) != number:
                return original(*arguments, **options)
            causes.append(cause)
            return fail(*arguments)

        return call

    for owner, name, fail, cause in FAULTS:
        patch.setattr(owner, name, wrap(getattr(owner, name), fail, cause))
    return causes


async def defragment(maintenance):
    await maintenance.defragment(recheck=always_permitted)


async def download(maintenance):
    assert [response async for response in maintenance.snapshot()]


@pytest.mark.parametrize(("task", "failures"), [(defragment, 6), (download, 5)])
def test_each_acquisition_fails_in_turn(tmp_path, monkeypatch, task, failures):
    lines = Lines()

    async def scenario():
        async with open_member(tmp_path) as member:
            await member.elect()
            member.upkeep.maintenance._log = logger_with(lines)
            descriptors, threads = len(os.listdir("/dev/fd")), threading.active_count()
            for number in count():
                with monkeypatch.context() as patch:
                    causes = fail_call(patch, number)
                    try:
                        await task(member.upkeep.maintenance)
                    except EtcdError as error:
                        assert causes[0] in error.text and causes[0] in lines.lines[-1]["error"]
                await member.put(1)
                await member.wait_jobs_over()
                await until(lambda: not member.backend.is_disk_busy())
                assert sorted(os.listdir(member.folders.snap)) == ["db", "db-lock"]
                assert len(os.listdir("/dev/fd")) <= descriptors and threading.active_count() <= threads
                assert not any(map(member.schedule.has, Task))
                if not causes:
                    break

    run(scenario())
    assert [line["level"] for line in lines.lines].count("warn") == failures


@pytest.mark.parametrize("task", [defragment, download])
def test_a_child_without_a_thread_names_the_cause(tmp_path, monkeypatch, task):
    (tmp_path / "sitecustomize.py").write_text("import threading; threading.stack_size(1 << 60)")

    async def scenario():
        async with open_member(tmp_path / "data") as member:
            await member.elect()
            with monkeypatch.context() as patch, pytest.raises(EtcdError, match=NO_THREAD):
                patch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
                await task(member.upkeep.maintenance)
            await task(member.upkeep.maintenance)

    run(scenario())


def test_work_that_got_no_thread_does_not_run_later(monkeypatch):
    done = []

    async def scenario():
        with monkeypatch.context() as patch, pytest.raises(OSError, match=NO_THREAD):
            patch.setattr(threading.Thread, "start", refuse_thread)
            await run_on_thread(lambda: done.append("refused"))
        await run_on_thread(lambda: done.append("next"))

    run(scenario())
    assert done == ["next"]


@pytest.mark.parametrize(("free_mib", "has_room"), [(0.08, False), (0.5, True), (1.5, True)])
def test_a_compaction_slows_down_on_a_short_disk_and_waits_on_a_full_one(tmp_path, monkeypatch, free_mib, has_room):
    monkeypatch.setattr(compaction_runner, "NO_SPACE_RETRY_SECONDS", 0.05)
    lines = Lines()

    async def scenario():
        async with aged_member(disk.path / "data", wal_dir=str(tmp_path / "wal")) as member:
            member.upkeep.compactions._log = logger_with(lines)
            disk.leave_free(free_mib * MIB)
            if has_room:
                await compact(member)
            else:
                with pytest.raises(EtcdError, match="compaction: .*no space left on device"):
                    await compact(member)
                assert "no space left on device" in lines.lines[-1]["error"]
                disk.leave_free(4 * MIB)
                await member.upkeep.compactions.wait_finished()
            assert member.backend.size_in_use_bytes() < 2.5 * MIB

    with small_disk(tmp_path / "disk", 16 * MIB) as disk:
        run(scenario())
