"""A crash between the pages of a commit and its meta: the records are found, with the leases that they name."""

from pathlib import Path

from etcdkit.state.mvcc.key_value import encode_key_value
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.pages.page_file import PageFile
from etcdkit.storage.backend.salvage.unfinished_commit import read_unfinished
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.records import encode_lease, encode_lease_id
from etcdkit.storage.schema.revisions import encode_revision

METAS_BYTES = 2 * 4096


def put(backend: Backend, revision: int, lease_id: int) -> None:
    value = encode_key_value(b"k%d" % revision, revision, revision, 1, b"v", lease_id)
    backend.put(buckets.KEY, encode_revision(revision, 0), value)
    backend.put(buckets.LEASE, encode_lease_id(revision), encode_lease(lease_id=revision, ttl_seconds=9))
    backend.end_entry(revision, 1)
    backend.flush()


def test_what_the_last_commit_wrote_is_found(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path)
    put(backend, 2, 0)
    data = tmp_path / "snap/db"
    metas = data.read_bytes()[:METAS_BYTES]
    put(backend, 3, 3)
    backend.close()
    data.write_bytes(metas + data.read_bytes()[METAS_BYTES:])

    file = PageFile(data)
    found = read_unfinished(file, file.roots[0], encode_revision(2, 0))
    assert [(bucket, key) for bucket, key, _ in found] == [
        (buckets.KEY, encode_revision(3, 0)),
        (buckets.LEASE, encode_lease_id(3)),
    ]
    assert read_unfinished(file, file.roots[0], encode_revision(3, 0)) == []
    file.close()
