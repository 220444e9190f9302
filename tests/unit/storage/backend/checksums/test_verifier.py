"""The file changes under an open backend: each way to read it ends in StoreDamaged, and the backend stops."""

import hashlib
import struct
from contextlib import closing, suppress

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.backend.offline import defragment_store
from etcdkit.storage.schema.buckets import AUTH_USERS, KEY
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.exports import export_to_file
from tests.support.patience import wait_until
from tests.support.storage.stored import change_in_place, import_bolt

pytestmark = pytest.mark.medium

RECORD = encode_revision(2, 300)


@pytest.fixture
def backend(tmp_path):
    with closing(Backend.open(tmp_path)) as backend:
        for number in range(600):
            backend.put(KEY, encode_revision(2, number), b"<%d>" % number * 20)
        backend.put(AUTH_USERS, b"alice", b"old password")
        backend.end_entry(1, 1)
        backend.flush()
        yield backend


def change_value(backend):
    change_in_place(backend.version.path, b"<300>", b"<301>")


def change_key(backend):
    change_in_place(backend.version.path, RECORD, encode_revision(3, 300))


def shorten_leaf(backend):
    """The page says that it has one record. All that can be read is intact."""
    page_bytes = backend.version.env.stat()["psize"]
    with (backend.version.path).open("r+b") as file:
        file.seek(file.read().index(b"<300>") // page_bytes * page_bytes + 12)
        file.write(struct.pack("<H", 18))


def defragment(backend):
    job = backend.start_defragment()
    wait_until(lambda: backend.poll(0.0) or job.poll())


READS = {
    "get": lambda backend: backend.get(KEY, RECORD),
    "get_records": lambda backend: backend.get_records([RECORD]),
    "scan": lambda backend: backend.scan(KEY, encode_revision(2, 200), encode_revision(2, 301)),
    "scan from it": lambda backend: backend.scan(KEY, RECORD, None, 1),
    "hash": lambda backend: backend.hash(),
    "scrub": lambda backend: list(backend.start_scrub()),
    "defragment": defragment,
    "export": lambda backend: export_to_file(backend, backend.version.path.parent / "backup.db"),
}


@pytest.mark.slow
@pytest.mark.parametrize("damage", [change_value, change_key, shorten_leaf])
@pytest.mark.parametrize("read", READS)
def test_a_read_fails_and_stops_the_backend_even_if_its_error_is_swallowed(backend, damage, read):
    damage(backend)
    with pytest.raises((StoreDamaged, JobError)):
        READS[read](backend)
    with pytest.raises(StorageError, match="snap/db is corrupt: in the bucket key, .* etcdutl snapshot"):
        backend.poll(0.0)


def test_a_received_snapshot_that_changed_on_the_disk_is_not_installed(backend, tmp_path):
    path = export_to_file(backend, tmp_path / "0000000000000001.snap.db")
    path.write_bytes(path.read_bytes() + hashlib.sha256(path.read_bytes()).digest())
    import_bolt(path, tmp_path / "follower")
    change_in_place(path, b"<300>", b"<301>")
    with pytest.raises(StorageError, match="does not match its SHA-256"):
        import_bolt(path, tmp_path / "follower")


@pytest.mark.parametrize("name", [b"checksums", b"authUsers"])
def test_a_database_that_is_gone_from_lmdbs_list_is_damage(backend, name):
    size = struct.pack("<H", len(name))
    change_in_place(backend.version.path, size + name, size + name[:-1] + b"t")
    with pytest.raises(StoreDamaged):
        backend.hash()


def test_an_outdated_record_is_not_served(backend):
    backend.put(AUTH_USERS, b"alice", b"new password")
    backend.end_entry(2, 1)
    backend.flush()
    change_in_place(backend.version.path, b"new password", b"old password")
    with pytest.raises(StoreDamaged, match="authUsers, the record 'alice' does not match"):
        backend.get(AUTH_USERS, b"alice")


def test_nothing_is_committed_on_top_of_an_older_file(backend):
    path = backend.version.path
    older = path.read_bytes()
    backend.end_entry(2, 1)
    backend.flush()
    with path.open("r+b") as file:
        file.write(older)
    backend.end_entry(3, 1)
    with pytest.raises(StoreDamaged, match="does not hold the last commit"):
        backend.flush()


@pytest.mark.parametrize("damage", [change_value, change_key, shorten_leaf])
def test_a_write_beside_the_damage_does_not_hide_it(backend, tmp_path, damage):
    damage(backend)
    backend.delete(KEY, encode_revision(2, 260))
    backend.end_entry(2, 1)
    with suppress(StoreDamaged):
        backend.close()
    with pytest.raises(StoreDamaged):
        defragment_store(tmp_path / "snap/db", lambda size: None)
    assert not list(tmp_path.glob("snap/db.tmp*"))
