"""The cover: a tiny bbolt database in the unused rest of LMDB's first page.

Gardener's etcd-backup-restore deletes a data directory if bbolt cannot open its `db`, and replaces one whose last
revision is below the backup's. If the first meta page is invalid, bbolt 1.3.7 and later look for the second one at
offset 1024, and take the page size from there.

    offset   LMDB                       bbolt
    0        meta page 0                an invalid meta page, whose flags are LMDB's unused field `mp_pad`
    1024     unused                     page 1: the valid meta, and also the empty list of free pages
    2048     unused                     page 2: the root, with the buckets `key` and `meta`

Rules
  * No program can write through bbolt. Each commit first frees the old list of free pages, and page 1 cannot be freed.
  * No program takes the cover for the data. The root has an item that is no bucket, and the only record is invalid.
  * LMDB writes the rest of a meta page only when it creates a file. So each file gets its cover once.
  * LMDB reads none of these bytes, so an interrupted write harms nothing. The next open completes it.
"""

import os
import struct
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.storage.backend.pages import page_file
from etcdkit.storage.bolt import pages
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.revisions import encode_revision

PAGE_BYTES: Final = 1024
# Above the revision of any backup.
REVISION: Final = 2**62
# Upstream's tools print the name of an item that is no bucket.
NOTICE: Final = b"An etcdkit store. Convert it with etcdkit's etcdutl"
_META_PAGE: Final = 1
_ROOT_PAGE: Final = 2
_PAGE_COUNT: Final = 3
_FLAGS_OFFSET: Final = 8
# The page number, `mp_pad`, `mp_flags`, the bounds of the free space, the magic number and the version of the format.
_LMDB_HEAD: Final = struct.Struct("<QHHIII")

assert page_file.META_BYTES <= PAGE_BYTES and _PAGE_COUNT * PAGE_BYTES <= min(page_file.PAGE_SIZES)


class _Element(NamedTuple):
    key: bytes
    value: bytes
    flags: int = 0


def maybe_write_cover(store: Path) -> bool:
    """Return whether the file has changed; it is not synced. Nobody may commit to it meanwhile. Raise OSError."""
    with store.open("r+b", buffering=0) as file:
        descriptor = file.fileno()
        start = os.pread(descriptor, _PAGE_COUNT * PAGE_BYTES, 0)
        *_, magic, file_format = _LMDB_HEAD.unpack_from(start)
        assert (magic, file_format) == (page_file.MAGIC, 1), f"the cover does not fit the first page of {store}"
        parts = {_META_PAGE * PAGE_BYTES: _encode_pages(), _FLAGS_OFFSET: struct.pack("<H", pages.META)}
        absent = {offset: part for offset, part in parts.items() if not start.startswith(part, offset)}
        for offset, part in absent.items():
            os.pwrite(descriptor, part, offset)
    return bool(absent)


def _encode_pages() -> bytes:
    transaction = 1
    fields = pages.META_FIELDS.pack(
        pages.MAGIC, pages.VERSION, PAGE_BYTES, 0, _ROOT_PAGE, 0, _META_PAGE, _PAGE_COUNT, transaction
    )
    head = pages.PAGE_HEADER.pack(_META_PAGE, pages.FREELIST, 0, 0)
    meta = head + fields + pages.META_CHECKSUM.pack(pages.fnv1a_64(fields))
    record = _Element(encode_revision(REVISION, 0), b"\xff")
    root = _encode_leaf(_ROOT_PAGE, [_Element(NOTICE, b""), _bucket(buckets.KEY, [record]), _bucket(buckets.META, [])])
    assert len(root) <= PAGE_BYTES
    return meta.ljust(PAGE_BYTES, b"\0") + root


def _bucket(bucket: buckets.Bucket, elements: list[_Element]) -> _Element:
    inline = pages.BUCKET_HEADER.pack(0, 0) + _encode_leaf(0, elements)
    return _Element(buckets.NAMES[bucket], inline, pages.BUCKET_ELEMENT)


def _encode_leaf(number: int, elements: list[_Element]) -> bytes:
    heads = data = b""
    for position, (key, value, flags) in enumerate(sorted(elements)):
        distance = (len(elements) - position) * pages.ELEMENT_BYTES + len(data)
        heads += struct.pack("<IIII", flags, distance, len(key), len(value))
        data += key + value
    return pages.PAGE_HEADER.pack(number, pages.LEAF, len(elements), 0) + heads + data
