"""A replaced store is freed in steps, unless something else still has its file."""

import os
import sys
from contextlib import closing

import pytest

from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.files import FREED_BYTES_MAX
from etcdkit.storage.schema.buckets import LEASE
from tests.unit.storage.backend.jobs.defragmenting import poll_until

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells whether a file is open elsewhere")

VALUE = os.urandom(3 * FREED_BYTES_MAX)


@pytest.fixture
def backend(tmp_path):
    with closing(Backend.open(tmp_path)) as opened:
        opened.put(LEASE, b"large", VALUE)
        opened.end_entry(1, 1)
        opened.flush()
        yield opened


def replace_store(backend):
    poll_until(backend, backend.start_defragment().poll)
    poll_until(backend, lambda: not backend._cleanup.holds_space)
    assert backend.get(LEASE, b"large") == VALUE


def test_it_shrinks_in_steps(backend, monkeypatch):
    old, sizes, truncate = backend.version.path.stat(), [], os.ftruncate

    def note_truncation(fd, size):
        assert os.path.samestat(os.fstat(fd), old)
        sizes.append(size)
        truncate(fd, size)

    monkeypatch.setattr(os, "ftruncate", note_truncation)
    replace_store(backend)

    assert sizes == [old.st_size - steps * FREED_BYTES_MAX for steps in (1, 2, 3)]


def test_it_stays_whole_for_a_reader(backend):
    content = backend.version.path.read_bytes()
    with backend.version.path.open("rb") as reader:
        replace_store(backend)

        assert reader.read() == content


def test_it_stays_whole_under_another_name(backend, tmp_path):
    (tmp_path / "backup").hardlink_to(backend.version.path)
    content = backend.version.path.read_bytes()

    replace_store(backend)

    assert (tmp_path / "backup").read_bytes() == content
