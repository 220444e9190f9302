"""Take-over: complete or not at all."""

from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend import map_size
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.bolt.pages import BoltError
from etcdkit.storage.bolt.writer import BoltWriter
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.small_disk import MIB, small_disk
from tests.support.storage.stored import import_bolt, open_or_import

Content = dict[bytes, list[tuple[bytes, bytes]]]


def write_bolt(path: Path, content: Content) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    with open(path, "wb") as file:
        writer = BoltWriter(file)
        for name, items in sorted(content.items()):
            writer.add_bucket(name, [items])
        writer.finish()
    return path


def content_at(index: int) -> Content:
    return {
        b"authUsers": [(b"a", b"1"), (b"b" * 600, b"2")],
        b"key": [(encode_revision(main, 0), b"v%d" % main) for main in range(2, 3000)],
        b"meta": [(meta.CONSISTENT_INDEX, meta.encode_u64(index)), (meta.TERM, meta.encode_u64(4))],
    }


def test_everything_is_taken_over(tmp_path: Path) -> None:
    content = content_at(77)
    write_bolt(tmp_path / "snap" / "db", content)
    for _ in range(2):
        backend = open_or_import(tmp_path)
        assert (backend.consistent_index, backend.term) == (77, 4)
        assert backend.scan(buckets.KEY, b"", None) == content[b"key"]
        assert backend.scan(buckets.AUTH_USERS, b"", None) == content[b"authUsers"]
        backend.close()


@pytest.mark.parametrize(
    ("content", "text"),
    [
        ({b"strange": []}, "does not know: b'strange'"),
        ({b"key": [(b"not a revision", b"")]}, "not a revision"),
        ({b"meta": [(meta.CONSISTENT_INDEX, b"7")]}, "instead of 8"),
        ({b"lease": [(b"short", b"")]}, "not a lease id"),
    ],
)
def test_what_we_cannot_keep_is_refused_and_leaves_nothing(tmp_path: Path, content: Content, text: str) -> None:
    path = write_bolt(tmp_path / "db", content)
    with pytest.raises(StorageError, match=text):
        import_bolt(path, tmp_path)
    assert [entry.name for entry in (tmp_path / "snap").iterdir()] == []


def test_a_failed_import_keeps_the_old_store(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path)
    backend.put(buckets.LEASE, bytes(8), b"kept")
    backend.end_entry(3, 1)
    backend.close()
    data = bytearray(write_bolt(tmp_path / "db", content_at(9)).read_bytes())
    data[30 * 4096] ^= 0xFF
    (tmp_path / "db").write_bytes(data)

    with pytest.raises(BoltError):
        import_bolt(tmp_path / "db", tmp_path)

    backend = Backend.open(tmp_path)
    assert (backend.consistent_index, backend.get(buckets.LEASE, bytes(8))) == (3, b"kept")
    backend.close()


def test_an_import_replaces_a_store(tmp_path: Path) -> None:
    Backend.open(tmp_path).close()
    import_bolt(write_bolt(tmp_path / "db", content_at(9)), tmp_path)
    backend = Backend.open(tmp_path)
    assert backend.consistent_index == 9
    backend.close()
    assert not list(tmp_path.glob("snap/db.tmp*"))


def test_the_map_grows_during_an_import_with_few_addresses(tmp_path, monkeypatch):
    monkeypatch.setattr(map_size, "ROOM_BYTES_MIN", 4 << 20)
    monkeypatch.setattr(map_size, "fits", lambda size: size <= 11 << 20)
    monkeypatch.setattr("etcdkit.storage.bolt.import_bolt.COMMIT_BYTES", 1)
    records = [(encode_revision(main, 0), bytes(100_000)) for main in range(2, 62)]
    write_bolt(tmp_path / "snap" / "db", {b"key": records})

    backend = open_or_import(tmp_path)
    try:
        assert backend.scan(buckets.KEY, b"", None) == records
    finally:
        backend.close()


def test_a_take_over_without_room_leaves_nothing_and_can_be_repeated(tmp_path):
    records = [(encode_revision(main, 0), bytes(100_000)) for main in range(2, 82)]
    path = write_bolt(tmp_path / "db", content_at(9) | {b"key": records})
    with small_disk(tmp_path / "disk", 32 * MIB) as disk:
        for share in (0, 0.2, 0.2, 0.8, 0.8, 1.1):
            disk.leave_free(share * path.stat().st_size)
            with pytest.raises(StorageError, match="(?i)no space left on device"):
                import_bolt(path, disk.path)
            assert [entry.name for entry in (disk.path / "snap").iterdir()] == []
        for _ in range(2):
            disk.leave_free(1.5 * path.stat().st_size)
            import_bolt(path, disk.path)
            assert disk.large_files() == ["db"]
