"""A view shows one moment, whatever is written and committed after it."""

from pathlib import Path

from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.chunks import CHUNK_BYTES
from etcdkit.storage.schema.buckets import KEY


def test_a_view_shows_what_was_there_when_it_was_opened(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path)
    items = [(b"%02d" % number, b"old") for number in range(20)]
    for key, value in items[::2]:
        backend.put(KEY, key, value)
    backend.end_entry(1, 1)
    backend.flush()
    for key, value in items[1::2]:
        backend.put(KEY, key, value)

    view = backend.open_view()
    for key, _ in items:
        backend.put(KEY, key, b"new")
    backend.delete(KEY, b"03")
    backend.end_entry(2, 1)
    backend.flush()

    assert [item for chunk in view.iterate(KEY, size=3) for item in chunk] == items
    assert [item for chunk in view.iterate(KEY, b"05", b"08") for item in chunk] == items[5:8]
    assert backend.version.pins == 1
    view.close()
    assert backend.version.pins == 0
    backend.close()


def test_a_chunk_of_large_values_ends_early(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path)
    for number in range(64):
        backend.put(KEY, b"%02d" % number, bytes(CHUNK_BYTES // 16))
    backend.end_entry(1, 1)
    backend.flush()

    view = backend.open_view()
    assert [len(chunk) for chunk in view.iterate(KEY)] == [16, 16, 16, 16]
    view.close()
    backend.close()
