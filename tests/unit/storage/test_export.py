"""The export to a stream: what a slow reader costs, with and without room on the disk."""

import errno
import hashlib
import os
import select
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from types import SimpleNamespace

import pytest

from etcdkit.base.disk.space import RESERVE_BYTES
from etcdkit.storage import export
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.files import FREED_BYTES_MAX
from etcdkit.storage.schema.buckets import KEY
from tests.support.exports import export_to_file, save_stream
from tests.support.patience import PATIENCE_SECONDS
from tests.support.small_disk import MIB, small_disk
from tests.unit.storage.backend.jobs.defragmenting import poll_until

STORE_BYTES = 8 * MIB


@pytest.mark.slow
@pytest.mark.parametrize("is_native", [False, True])
def test_a_stalled_client_gets_the_rest_from_a_file(tmp_path, monkeypatch, is_native):
    backend = Backend.open(tmp_path)
    backend.put(KEY, b"large", os.urandom(2 << 20))
    backend.end_entry(1, 1)
    content = export_to_file(backend, tmp_path / "db", is_native=is_native).read_bytes()
    closed = threading.Event()
    monkeypatch.setattr(BackendReader, "close", lambda reader: (reader.txn.abort(), closed.set()))  # type: ignore[func-returns-value]
    monkeypatch.setattr(export, "STREAM_SECONDS_MAX", 0.05)

    near, far = os.pipe()
    with ThreadPoolExecutor() as pool, open(near, "rb") as stream, (tmp_path / "spool").open("w+b") as spool:
        exported = pool.submit(export.run, BackendReader(backend.version), far, print, is_native, spool.fileno())
        assert closed.wait(PATIENCE_SECONDS)
        received = stream.read(len(content))
        assert stream.read(32) == hashlib.sha256(received).digest()
        assert received == content or (is_native and backend.get(KEY, b"large") in received)  # unused bytes may differ
        exported.result()
    os.close(far)
    backend.close()


@pytest.mark.parametrize(
    ("waits", "is_spooled"),
    [([0] * 100, False), ([0.9] * 100, False), ([15] + [0] * 20, False), ([3] * 100, True), ([0] * 50 + [21], True)],
    ids=["fast", "nearly as fast", "one short stall", "slow", "a late stall"],
)
def test_a_long_export_is_spooled_only_if_its_reader_holds_it_up(tmp_path, monkeypatch, waits, is_spooled):
    """The export works for a second before each wait, as on a large store or a slow disk."""
    now = 0.0

    def wait(milliseconds):
        nonlocal now
        now += wait_seconds
        return [(0, select.POLLOUT)]

    monkeypatch.setattr(export, "time", SimpleNamespace(monotonic=lambda: now))
    with (
        closing(Backend.open(tmp_path)) as backend,
        (tmp_path / "stream").open("wb") as file,
        (tmp_path / "spool").open("w+b") as spool,
    ):
        stream = export._HashedStream(file.fileno(), backend.version, len(waits) + 1, spool.fileno())
        stream._poll = SimpleNamespace(poll=wait)
        for wait_seconds in [*waits, 0]:  # noqa: B007 - `wait` reads it
            now += 1
            stream.write(b"x")
        stream.finish()

    content = b"x" * (len(waits) + 1)
    assert (stream._spool is not None) == is_spooled
    assert (tmp_path / "stream").read_bytes() == content + hashlib.sha256(content).digest()


def start_slow_export(backend, monkeypatch):
    """Return a job that has begun. Its child takes the reader for a slow one at once."""
    popen = subprocess.Popen
    program = "import sys, etcdkit.storage.export as e; e.STREAM_SECONDS_MAX = 0; sys.exit(e.run_child(e.export))"
    with monkeypatch.context() as patch:
        patch.setattr(subprocess, "Popen", lambda words, **more: popen([words[0], "-c", program, words[-1]], **more))
        job = backend.start_export()
        while not job.poll():
            backend.poll(time.monotonic())
            time.sleep(0.005)
    return job


@contextmanager
def store_on(disk):
    with closing(Backend.open(disk.path)) as backend:
        backend.put(KEY, b"large", os.urandom(STORE_BYTES))
        backend.end_entry(1, 1)
        backend.flush()
        yield backend


def rewrite(backend, size):
    backend.put(KEY, b"other", bytes(size))
    backend.end_entry(backend.consistent_index + 1, 1)
    backend.flush()


@pytest.mark.slow(order=5)
def test_a_slow_reader_gets_all_from_a_nearly_full_disk(tmp_path, monkeypatch):
    with small_disk(tmp_path / "disk", 4 * STORE_BYTES) as disk, store_on(disk) as backend:
        for share in (0.2, 0.2, 0.8, 0.8, 1.5, 1.5):
            disk.leave_free(share * STORE_BYTES)
            job = start_slow_export(backend, monkeypatch)
            assert select.select([job.stream], [], [], PATIENCE_SECONDS)[0]
            rewrite(backend, 1000)
            assert disk.free_bytes > share * STORE_BYTES - MIB // 4, "a spool file was made"
            assert save_stream(job, tmp_path / "db").stat().st_size > STORE_BYTES


@pytest.mark.slow(order=5)
@pytest.mark.parametrize("is_spooled", [False, True])
def test_a_stalled_export_ends_before_the_store_fills_the_disk(tmp_path, monkeypatch, is_spooled):
    size = 3 * RESERVE_BYTES if is_spooled else 2 * STORE_BYTES
    with small_disk(tmp_path / "disk", size) as disk, store_on(disk) as backend:
        free = disk.free_bytes
        with closing(start_slow_export(backend, monkeypatch)) as job:
            assert select.select([job.stream], [], [], PATIENCE_SECONDS)[0]
            assert (disk.free_bytes <= free - STORE_BYTES) == is_spooled
            disk.leave_free(2 * MIB)
            if not is_spooled:
                rewrite(backend, 3 * MIB // 2)
            with pytest.raises(JobError, match="no space left on device"):
                while not job.poll_end():
                    backend.poll(time.monotonic())
                    time.sleep(0.005)
        poll_until(backend, job.is_over)
        assert (disk.free_bytes > STORE_BYTES) == is_spooled
        rewrite(backend, 1000)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells whether a file is open elsewhere")
def test_a_cancelled_export_frees_its_spool_in_steps_and_the_member_does_not_wait(tmp_path, monkeypatch):
    may_free, sizes, truncate = threading.Event(), [], os.ftruncate

    def truncate_slowly(fd, size):
        assert may_free.wait(PATIENCE_SECONDS)
        sizes.append(size)
        truncate(fd, size)

    with store_on(SimpleNamespace(path=tmp_path)) as backend:
        job = start_slow_export(backend, monkeypatch)
        assert select.select([job.stream], [], [], PATIENCE_SECONDS)[0]
        monkeypatch.setattr(os, "ftruncate", truncate_slowly)
        assert not job.holds_space, "a defragmentation does not wait for a reader"

        job.close()
        rewrite(backend, 1000)
        backend.poll(time.monotonic())
        assert not job.is_over() and job.holds_space
        may_free.set()
        poll_until(backend, job.is_over)
        assert not job.holds_space

    assert sizes == [job.size - FREED_BYTES_MAX, job.size - 2 * FREED_BYTES_MAX]


def test_an_export_needs_no_spool(tmp_path, monkeypatch):
    def refuse(**options):
        raise OSError(errno.ENOSPC, "no room for an inode")

    monkeypatch.setattr(tempfile, "TemporaryFile", refuse)
    with store_on(SimpleNamespace(path=tmp_path)) as backend:
        job = start_slow_export(backend, monkeypatch)

        assert save_stream(job, tmp_path / "saved").stat().st_size > STORE_BYTES
