"""Another content in the place of the store's: only when told to, whole, and not by a failure."""

from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.jobs.install_job import InstallJob
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_version import StoreFolder
from etcdkit.storage.bolt.import_bolt import build_version
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import AUTH
from tests.support.exports import export_to_file


@pytest.fixture
def backend(tmp_path: Path) -> Iterator[Backend]:
    opened = Backend.open(tmp_path / "ours")
    write(opened, b"old", index=3)
    opened.flush()
    yield opened
    opened.close()


def write(backend: Backend, value: bytes, *, index: int) -> None:
    backend.put(AUTH, b"key", value)
    backend.end_entry(index, 1)


@pytest.fixture
def snapshot(tmp_path: Path) -> Path:
    """A bbolt file with other content, at entry 70."""
    other, path = Backend.open(tmp_path / "theirs"), tmp_path / "snapshot.db"
    write(other, b"new", index=70)
    export_to_file(other, path)
    other.close()
    return path


def read_key(reader: BackendReader) -> bytes | None:
    return reader.get(AUTH, b"key")


def poll_until(backend: Backend, is_done: Callable[[], bool]) -> None:
    while not is_done():
        backend.poll(0.0)


def ignore(content: bytes | None) -> None:
    """What a caller does who needs nothing of the new content."""


def built(backend: Backend, snapshot: Path, on_replaced: Callable[[bytes | None], None] = ignore) -> InstallJob:
    job = backend.start_install(snapshot, build_version, read_key, on_replaced)
    poll_until(backend, job.is_built)
    return job


def test_the_new_content_counts_when_it_is_switched_to_and_not_before(backend: Backend, snapshot: Path) -> None:
    seen: list[tuple[bytes | None, bytes | None]] = []
    job = built(backend, snapshot, lambda content: seen.append((content, backend.get(AUTH, b"key"))))
    for _ in range(10):
        backend.poll(0.0)
    assert (backend.get(AUTH, b"key"), backend.consistent_index, job.poll()) == (b"old", 3, False)

    job.switch()
    poll_until(backend, job.poll)

    assert seen == [(b"new", b"new")]
    assert (backend.get(AUTH, b"key"), backend.consistent_index, backend.committed_index) == (b"new", 70, 70)


def test_what_was_buffered_is_dropped_and_writing_goes_on(backend: Backend, snapshot: Path, tmp_path: Path) -> None:
    job = built(backend, snapshot)
    write(backend, b"buffered", index=4)
    backend.put(buckets.LEASE, b"leftover", b"x")
    backend.end_batch()
    job.switch()
    poll_until(backend, job.poll)
    assert (backend.get(AUTH, b"key"), backend.get(buckets.LEASE, b"leftover")) == (b"new", None)

    write(backend, b"after", index=71)
    backend.close()

    reopened = Backend.open(tmp_path / "ours")
    assert (reopened.get(AUTH, b"key"), reopened.consistent_index) == (b"after", 71)
    reopened.close()


def test_an_end_before_the_switch_leaves_the_old_content(backend: Backend, snapshot: Path, tmp_path: Path) -> None:
    built(backend, snapshot)
    backend.close()

    reopened = Backend.open(tmp_path / "ours")
    assert reopened.get(AUTH, b"key") == b"old"
    reopened.close()


def test_a_file_that_is_none_fails_the_job_and_not_the_store(backend: Backend, tmp_path: Path) -> None:
    garbage = tmp_path / "garbage.db"
    garbage.write_bytes(b"no bbolt file" * 1000)
    job = backend.start_install(garbage, build_version, read_key, ignore)

    with pytest.raises(JobError, match="installation"):
        poll_until(backend, job.is_built)

    write(backend, b"goes on", index=4)
    backend.flush()
    assert backend.get(AUTH, b"key") == b"goes on"


def test_commits_wait_for_an_installation_only_as_long_as_it_goes_on(backend: Backend, snapshot: Path) -> None:
    job = built(backend, snapshot)
    write(backend, b"waits", index=4)
    backend.commit_soon()
    for _ in range(10):
        backend.poll(1.0)
    assert backend.committed_index == 3

    job.cancel()
    backend.flush()

    assert backend.committed_index == 4


def test_an_unfinished_store_version_cannot_be_switched_to(backend: Backend, tmp_path: Path) -> None:
    def never(store: StoreFolder, path: Path) -> Path:
        raise StorageError("it takes its time")

    with pytest.raises(InvariantError):
        backend.start_install(tmp_path / "snapshot", never, read_key, ignore).switch()


def test_a_write_after_a_cancelled_switch_goes_into_the_new_file(backend, snapshot, tmp_path):
    job = built(backend, snapshot)
    job.switch()
    backend.poll(0.0)
    job.cancel()
    write(backend, b"after", index=71)
    backend.close()

    reopened = Backend.open(tmp_path / "ours")
    assert (reopened.get(AUTH, b"key"), reopened.consistent_index) == (b"after", 71)
    reopened.close()


@pytest.mark.parametrize("error", [StorageError("this member is too old"), MemoryError("no memory")])
def test_the_store_closes_after_the_caller_has_refused_the_new_content(backend, snapshot, tmp_path, error):
    def refuse(content):
        raise error

    job = built(backend, snapshot, refuse)
    job.switch()
    with pytest.raises(type(error), match=str(error)):
        poll_until(backend, job.poll)

    with pytest.raises(JobError, match=str(error)):
        job.poll()
    backend.close()
    with closing(Backend.open(tmp_path / "ours")) as reopened:
        assert (reopened.get(AUTH, b"key"), reopened.consistent_index) == (b"new", 70)


def test_the_store_closes_after_an_unexpected_error_of_the_thread(backend, snapshot, tmp_path):
    def read(reader):
        raise MemoryError("no memory")

    job = backend.start_install(snapshot, build_version, read, ignore)
    with pytest.raises(MemoryError):
        poll_until(backend, job.is_built)

    with pytest.raises(JobError, match="no memory"):
        job.is_built()
    backend.close()
    with closing(Backend.open(tmp_path / "ours")) as reopened:
        assert (reopened.get(AUTH, b"key"), reopened.consistent_index) == (b"old", 3)
