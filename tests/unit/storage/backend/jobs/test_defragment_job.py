"""Defragmentation beside commits, and faults at each of its steps."""

import os
import random
import shutil
import signal
import subprocess
import sys
import tracemalloc
from contextlib import closing, suppress
from itertools import count
from pathlib import Path

import pytest

from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.committer import CONGESTED_BYTES
from etcdkit.storage.backend.jobs import child_job, defragment_job
from etcdkit.storage.backend.jobs.child import Child
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.bolt.import_bolt import build_version
from etcdkit.storage.schema.buckets import KEY, LEASE
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.exports import export_to_file
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.small_disk import MIB, small_disk
from tests.unit.storage.backend.jobs import defragmenting
from tests.unit.storage.backend.jobs.defragmenting import KEPT, check, poll_until, steps_of, write

pytestmark = pytest.mark.slow(order=5)

STEPS_MIN = 14


@pytest.fixture
def backend(tmp_path):
    with closing(Backend.open(tmp_path / "member")) as opened:
        write(opened, KEPT)
        yield opened


def stores_in(directory):
    return [path for path in directory.rglob("*") if path.stat().st_size > 100_000]


def start_copying(backend):
    job = backend.start_defragment()
    poll_until(backend, lambda: job._unfinished)
    return job


def check_reopened(directory, index):
    with closing(Backend.open(directory)) as backend:
        assert backend.consistent_index >= index
        check(backend)
    assert len(stores_in(directory)) == 1


def test_commits_continue_with_bounded_memory_while_the_copy_hangs(backend):
    original, job = backend.version, start_copying(backend)
    job._child.process.send_signal(signal.SIGSTOP)
    tracemalloc.start()
    try:
        for _ in range(20):
            backend.put(LEASE, b"large", os.urandom(CONGESTED_BYTES // 16))
            write(backend, 10)
            backend.commit_soon()
            poll_until(backend, lambda: backend.committed_index == backend.consistent_index)
        assert tracemalloc.get_traced_memory()[1] < CONGESTED_BYTES // 2
    finally:
        tracemalloc.stop()
    backend.append_records([{encode_revision(10_000, sub): b"appended"} for sub in range(3)], 24)
    backend.end_batch()
    backend.flush()
    expected = backend.hash()
    assert not job.poll() and backend.is_disk_busy()

    job._child.process.send_signal(signal.SIGCONT)
    poll_until(backend, job.poll)
    assert backend.version is not original and backend.hash() == expected
    assert backend.get(KEY, encode_revision(10_000, 2)) == b"appended"


def test_a_backlog_that_never_shrinks_is_left_to_the_last_round(backend, monkeypatch):
    monkeypatch.setattr(defragment_job, "SMALL_BACKLOG_BYTES", 0)
    for step, _ in enumerate(steps_of(backend, backend.start_defragment())):
        assert step < 100
    check(backend)


@pytest.mark.parametrize("is_buffer_full", [False, True])
def test_a_late_last_round_fails_the_job_only_if_writes_wait(backend, tmp_path, monkeypatch, is_buffer_full):
    monkeypatch.setattr(child_job, "CONGESTED_SECONDS_MAX", 0)
    job = start_copying(backend)
    with closing(steps_of(backend, job)) as steps:
        while backend._jobs.holder is None:
            next(steps)
    job._child.process.send_signal(signal.SIGSTOP)
    backend.put(LEASE, b"large", bytes(CONGESTED_BYTES if is_buffer_full else MIB))
    backend.end_batch()
    if is_buffer_full:
        with pytest.raises(JobError, match="did not catch up"):
            poll_until(backend, job.poll)
        assert len(stores_in(tmp_path)) == 1 and not backend.is_congested()
    else:
        for _ in range(10):
            backend.poll(0.0)
        job._child.process.send_signal(signal.SIGCONT)
        poll_until(backend, job.poll)
    backend.flush()
    check(backend)


@pytest.mark.parametrize(("fault", "said"), [("lost", "the copy differs"), ("changed", "does not match its checksum")])
def test_a_wrong_journal_fails_the_job_and_does_not_blame_the_store(backend, tmp_path, fault, said):
    job = start_copying(backend)
    if fault == "lost":
        job._journal.add = lambda bucket, changes: None
    write(backend, 10)
    backend.flush()
    os.pwrite(job._journal.descriptor, b"\xff", 1000)
    with pytest.raises(JobError, match=said):
        poll_until(backend, job.poll)
    backend.poll(0.0)
    check(backend)
    assert len(stores_in(tmp_path)) == 1


def test_a_snapshot_that_is_installed_meanwhile_wins(backend, tmp_path):
    with closing(Backend.open(tmp_path / "leader")) as leader:
        write(leader, 2 * KEPT)
        snapshot = export_to_file(leader, tmp_path / "snapshot")
    job = start_copying(backend)
    install = backend.start_install(snapshot, build_version, lambda reader: None, lambda content: None)
    poll_until(backend, install.is_built)
    install.switch()
    with pytest.raises(JobError, match="has replaced the store"):
        poll_until(backend, job.poll)
    backend.close()
    check_reopened(tmp_path / "member", 2 * KEPT)


def test_a_second_defragmentation_fails_alone(backend):
    first, second = backend.start_defragment(), backend.start_defragment()
    poll_until(backend, lambda: write(backend, 1) or first.poll())
    with pytest.raises(JobError, match="another one is running"):
        second.poll()
    check(backend)


def test_a_close_at_each_step_commits_the_buffer(tmp_path):
    for last in count():
        with closing(Backend.open(tmp_path)) as backend:
            write(backend, KEPT)
            with closing(steps_of(backend, backend.start_defragment())) as steps:
                is_reached = any(step == last for step, _ in enumerate(steps))
        check_reopened(tmp_path, backend.consistent_index)
        if not is_reached:
            break
    assert last >= STEPS_MIN


def is_running(pid):
    with suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/cmdline").read_bytes() != b""
    return False


def test_a_kill_at_each_step_keeps_all_commits_and_ends_the_child(tmp_path, pytestconfig):
    for step in count():
        command = [sys.executable, "-m", defragmenting.__name__, tmp_path, str(step)]
        done = subprocess.run(command, stdout=subprocess.PIPE, cwd=pytestconfig.rootpath, timeout=PATIENCE_SECONDS)
        if done.returncode != -signal.SIGKILL:
            break
        index, child = map(int, done.stdout.split())
        wait_until(lambda child=child: not is_running(child))
        check_reopened(tmp_path, index)
    assert done.returncode == 0 and step >= STEPS_MIN


def test_a_power_cut_at_each_step_may_lose_any_part_of_the_unfinished_copy(backend, tmp_path):
    rng, torn, job = random.Random(1), 0, backend.start_defragment()
    for step, _ in enumerate(steps_of(backend, job)):
        poll_until(backend, lambda: not backend.is_committing())
        cut = shutil.copytree(tmp_path / "member", tmp_path / str(step))
        if job._unfinished and (copy := cut / job._unfinished.relative_to(tmp_path / "member")).exists():
            content = copy.read_bytes()
            sectors = [rng.choice([content[at : at + 512], bytes(512)]) for at in range(0, len(content), 512)]
            copy.write_bytes(b"".join(sectors))
            torn += 1
        check_reopened(cut, backend.committed_index)
    assert torn >= 4


def test_a_disk_that_runs_short_at_each_step_fails_no_commit(tmp_path, monkeypatch):
    failures, delayed, send = 0, [], Child.send
    # The child must not write while the test sets the free space.
    monkeypatch.setattr(Child, "send", lambda *request: delayed.append(request))
    with small_disk(tmp_path / "disk", 40 * MIB) as disk, closing(Backend.open(disk.path / "member")) as backend:
        write(backend, KEPT)
        for last in count():
            disk.leave_free(20 * MIB)
            try:
                for step, _ in enumerate(steps_of(backend, backend.start_defragment(), entries=2)):
                    if step == last:
                        disk.leave_free(0.95 * MIB)  # below the reserve
                    while delayed:
                        send(*delayed.pop())
            except JobError as error:
                assert "no space left on device" in str(error)
                failures += 1
            backend.flush()
            check(backend)
            wait_until(lambda: not backend.is_disk_busy())
            assert len(stores_in(disk.path / "member")) == 1
            if step < last:
                break
    assert 5 <= failures < last
