"""Copies a bbolt file without its free pages, and optionally with other content in small buckets.

    defragment   the same content, compact; replaces the old file
    migrate      the same content, with another version in `meta`; replaces the old file
    restore      the content of a snapshot or a store, with the members of the new cluster

Items are copied in chunks, so memory does not grow with the file. The new file is complete and synced before it gets
its final name.
"""

import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final, Protocol

from etcdkit.base.disk.files import open_private, sync_directory
from etcdkit.base.host import system
from etcdkit.base.invariant import StorageError
from etcdkit.storage.bolt.reader import BoltReader, Item
from etcdkit.storage.bolt.writer import BoltWriter

# A member's start removes files with such names: etcd's unfinished defragmentations are called db.tmp.<number>.
TEMPORARY_SUFFIX: Final = ".tmp.rewrite"


class Source(Protocol):
    """The interface of a source of buckets: a bbolt file, or a store."""

    @property
    def page_bytes(self) -> int: ...
    def bucket_names(self) -> list[bytes]: ...
    def iterate(self, bucket: bytes) -> Iterator[list[Item]]: ...


def rewrite_bolt(reader: Source, target: Path, replaced: Mapping[bytes, list[Item]]) -> int:
    """Write all buckets of the reader to `target`; those in `replaced` get these sorted items instead.

    Return the size of the file. Raise StorageError; the caller removes a half-written file.
    """
    names = sorted({*reader.bucket_names(), *replaced})
    try:
        with open(target, "xb", opener=open_private) as file:
            writer = BoltWriter(file, page_bytes=reader.page_bytes)
            for name in names:
                writer.add_bucket(name, [replaced[name]] if name in replaced else reader.iterate(name))
            size = writer.finish()
            system.fsync(file.fileno())
    except OSError as error:
        raise StorageError(f"cannot write {target}: {error}") from error
    return size


def defragment_bolt(reader: BoltReader, path: Path) -> int:
    """Replace `path`, which the reader has open, by a compact copy; return its size. Raise StorageError."""
    return replace_buckets(reader, path, {})


def replace_buckets(reader: BoltReader, path: Path, replaced: Mapping[bytes, list[Item]]) -> int:
    """Do the same, with these sorted items instead of those of some buckets."""
    temporary = path.with_name(path.name + TEMPORARY_SUFFIX)
    temporary.unlink(missing_ok=True)
    try:
        size = rewrite_bolt(reader, temporary, replaced)
        os.rename(temporary, path)
        sync_directory(path.parent)
    except OSError as error:
        raise StorageError(f"cannot replace {path}: {error}") from error
    finally:
        temporary.unlink(missing_ok=True)
    return size
