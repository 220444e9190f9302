"""The map of a store: it fits a small address space, and grows with the file."""

import os
import resource
import subprocess
import sys

import pytest

from etcdkit.storage.backend import map_size
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.schema.buckets import KEY
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.patience import PATIENCE_SECONDS

MIB = 1 << 20
USE_A_STORE = """
import sys, time
from pathlib import Path
from etcdkit.storage.backend.backend import Backend
from tests.support.storage.stored import import_bolt
folder = Path(sys.argv[1])
backend = Backend.open(folder, map_size=1 << 40)
for start in (backend.start_defragment, backend.start_export):
    job = start()
    while not job.poll():
        backend.poll(0.0)
        time.sleep(0.01)
job.stream.setblocking(True)
(folder / "db").write_bytes(job.stream.makefile("rb").read(job.size))
backend.close()
import_bolt(folder / "db", folder)
"""


def use_a_store(folder, addresses):
    return subprocess.run(
        [sys.executable, "-c", USE_A_STORE, str(folder)],
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_AS, (addresses, addresses)),
        env={**os.environ, "MALLOC_ARENA_MAX": "1"},
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
    )


@pytest.mark.slow
@pytest.mark.parametrize("addresses", [1 << 39, 2 << 30])
def test_a_store_with_a_map_of_one_tebibyte_works_with_fewer_addresses(tmp_path, addresses):
    backend = Backend.open(tmp_path, map_size=1 << 40)  # LMDB writes that size into the file
    backend.end_entry(1, 1)
    backend.close()

    done = use_a_store(tmp_path, addresses)

    assert done.returncode == 0, done.stderr


def test_too_few_addresses_are_not_called_damage(tmp_path):
    Backend.open(tmp_path).close()

    said = use_a_store(tmp_path, 250 * MIB).stderr

    assert "ulimit -v" in said and "etcdutl" not in said and "is corrupt" not in said


def test_the_map_grows_with_the_file_but_not_under_a_view(tmp_path, monkeypatch):
    monkeypatch.setattr(map_size, "ROOM_BYTES_MIN", MIB)
    backend = Backend.open(tmp_path, map_size=0)
    value = bytes(100_000)

    def write(revisions):
        for revision in revisions:
            backend.put(KEY, encode_revision(revision, 0), value)
            backend.end_entry(revision, 1)
            backend.flush()

    try:
        first = backend.version.env.info()["map_size"]
        view = backend.open_view()
        write(range(1, 10))
        assert backend.version.env.info()["map_size"] == first and not any(view.iterate(KEY))
        view.close()
        write(range(10, 100))

        assert backend.size_bytes() > 4 * first
        assert [stored for _, stored in backend.scan(KEY, b"", None)] == [value] * 99
    finally:
        backend.close()


def test_apply_pauses_before_the_map_is_full_under_a_view(tmp_path, monkeypatch):
    monkeypatch.setattr(map_size, "ROOM_BYTES_MIN", MIB)
    backend = Backend.open(tmp_path, map_size=0)
    try:
        view = backend.open_view()
        revision = 0
        while not backend.is_congested():
            revision += 1
            backend.put(KEY, encode_revision(revision, 0), bytes(100_000))
            backend.end_entry(revision, 1)
            backend.flush()
        view.close()
        backend.poll(0.0)

        assert revision > 10 and not backend.is_congested() and not backend.is_map_waiting
    finally:
        backend.close()
