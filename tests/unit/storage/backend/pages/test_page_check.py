"""A damaged page is found before LMDB meets it, and the error names the command that helps."""

import mmap
import os
from pathlib import Path

import pytest

from etcdkit.base.host import system
from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.pages import page_check
from etcdkit.storage.backend.pages.page_check import check_pages
from etcdkit.storage.backend.pages.page_file import PageFile, kind_of, read_free_pages
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.revisions import encode_revision

WINDOW_BYTES = 1 << 20


def test_every_page_of_a_tree_is_looked_at(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path / "member")
    for number in range(400):
        backend.put(buckets.KEY, encode_revision(number, 0), b"v" * 100)
    backend.end_entry(1, 1)
    backend.close()
    [data] = tmp_path.rglob("db")
    check_pages(data)
    whole = data.read_bytes()
    file = PageFile(data)
    free = read_free_pages(file, file.roots[0]) or set()
    pages = [number for number in range(2, file.roots[0].last_page + 1) if number not in free]
    assert len(pages) > 10 and all(kind_of(file.read_page(number)) for number in pages)
    file.close()
    for number in (0, 1, *pages):
        data.write_bytes(whole[: number * 4096] + bytes(4096) + whole[(number + 1) * 4096 :])
        with pytest.raises(StorageError, match=f"is corrupt: page .* etcdutl snapshot restore {tmp_path} "):
            check_pages(data)
    data.write_bytes(whole)
    Backend.open(tmp_path / "member").close()


def test_the_whole_file_is_prefetched_but_never_much_at_once(tmp_path, monkeypatch):
    backend = Backend.open(tmp_path / "member")
    backend.put(buckets.KEY, encode_revision(1, 0), bytes(5 * WINDOW_BYTES))
    backend.end_entry(1, 1)
    backend.close()
    [data] = tmp_path.rglob("db")
    asked_until = read_until = 0
    queued, pread = [], os.pread

    def note_prefetch(fd, offset, size):
        nonlocal asked_until
        assert offset <= asked_until
        asked_until = max(asked_until, offset + size)
        queued.append(asked_until - read_until)

    def note_read(fd, size, offset):
        nonlocal read_until
        if offset < asked_until:
            read_until = max(read_until, offset + mmap.PAGESIZE)
        return pread(fd, size, offset)

    monkeypatch.setattr(page_check, "WINDOW_BYTES", WINDOW_BYTES)
    monkeypatch.setattr(system, "prefetch", note_prefetch)
    monkeypatch.setattr(os, "pread", note_read)
    check_pages(data)

    assert asked_until >= data.stat().st_size and max(queued) == 2 * WINDOW_BYTES
