"""Exports are copies from between two entries; installations replace the content when they may."""

from pathlib import Path

import pytest

from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.schema import buckets
from sim.world.backend_jobs import JobBackend
from sim.world.disk import Disk

FILE = Path("7.snap.db")


def make_backend(disk: Disk) -> JobBackend:
    return JobBackend(disk, interval_seconds=1.0, commit_seconds=0.5)


def test_an_export_waits_for_the_end_of_the_entry() -> None:
    disk = Disk()
    backend = make_backend(disk)
    backend.put(buckets.KEY, b"a", b"1")
    decided: list[int] = []
    job = backend.start_export(lambda: decided.append(backend.consistent_index))
    backend.poll(0.0)
    assert decided == [] and not job.poll()

    backend.put(buckets.KEY, b"b", b"2")
    backend.end_entry(5, 1)
    backend.poll(0.1)
    backend.put(buckets.KEY, b"c", b"3")
    assert decided == [5] and not job.poll()
    backend.poll(0.7)
    assert job.poll() and list(job.tables[buckets.KEY]) == [b"a", b"b"]


def test_a_closed_export_copies_nothing() -> None:
    backend = make_backend(Disk())
    job = backend.start_export()
    job.close()
    backend.poll(0.0)
    assert job.tables is None


def test_a_received_database_replaces_the_content_once_it_may() -> None:
    disk = Disk()
    source = make_backend(Disk())
    source.put(buckets.KEY, b"new", b"1")
    source.end_entry(7, 2)
    disk.received[7] = source.database.copy_tables()
    backend = make_backend(disk)
    replaced: list[int] = []
    job = backend.start_install(FILE, None, None, lambda content: replaced.append(backend.consistent_index))
    backend.poll(0.6)
    assert job.is_built() and backend.consistent_index == 0

    job.switch()
    backend.poll(0.7)
    assert replaced == [7]
    assert job.poll() and backend.get(buckets.KEY, b"new") == b"1" and backend.consistent_index == 7
    assert disk.database is backend.database
    # The file stays as it was: a restart may need it again.
    backend.put(buckets.KEY, b"later", b"2")
    assert list(disk.received[7][buckets.KEY]) == [b"new"]


def test_an_installation_without_its_file_fails() -> None:
    with pytest.raises(JobError, match="gone"):
        make_backend(Disk()).start_install(FILE, None, None, print).is_built()
