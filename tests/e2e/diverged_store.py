"""Makes the data of a stopped member differ from that of the others, in a way that its own checks accept."""

from contextlib import closing

from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.pages.file_format import is_lmdb
from etcdkit.storage.schema import buckets


def replace_in_store(data_dir, old, new):
    """Replace bytes in all keys and values. Our store gets valid checksums, as after a bug in applying a request."""
    db = data_dir / "member/snap/db"
    if not is_lmdb(db):
        db.write_bytes(db.read_bytes().replace(old, new))
        return
    with closing(Backend.open(data_dir / "member")) as backend:
        for bucket in buckets.ALL:
            for key, value in backend.scan(bucket, b"", None):
                if old in key or old in value:
                    backend.delete(bucket, key)
                    backend.put(bucket, key.replace(old, new), value.replace(old, new))
        backend.end_batch()
