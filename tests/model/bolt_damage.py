"""Gives a member a bbolt file in place of its store, as upstream has it, and damages that."""

from dataclasses import dataclass

from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.bolt.pages import ELEMENT_BYTES, HEADER_BYTES, PAGE_BYTES_DEFAULT, PAGE_HEADER
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.bolt.rewrite import rewrite_bolt
from etcdkit.storage.schema.revisions import decode_revision
from tests.support.faults.member_damage import SECTOR, overwrite
from tests.support.storage.stored import import_bolt

PAGE = PAGE_BYTES_DEFAULT


@dataclass
class BoltDamage:
    text: str
    # The damage has left the structure of the file whole, and is within an item of this bucket.
    bucket: bytes = b""
    revision: int = 0  # of that item, if it is a record


def convert_to_bolt(data_dir):
    with StoreReader(data_dir.db) as reader:
        rewrite_bolt(reader, data_dir.snap / "bolt", {})
    (data_dir.snap / "bolt").replace(data_dir.db)
    data_dir.id_file.unlink(missing_ok=True)


def flip_in_a_head(data_dir, random):
    """Hit the head of a page, or the table of its elements."""
    content = data_dir.db.read_bytes()
    start = random.choice(_list_pages(content))
    count = PAGE_HEADER.unpack_from(content, start)[2]
    return _flip(data_dir, start + random.randrange(HEADER_BYTES + count * ELEMENT_BYTES), random)


def flip_in_a_count(data_dir, random):
    return _flip(data_dir, random.choice(_list_pages(data_dir.db.read_bytes())) + 10, random)


def flip_in_a_record(data_dir, random):
    """Hit its revision, or the fields before its value."""
    _, _, span = random.choice([item for item in _list_items(data_dir.db) if item[0] == b"key"])
    return _flip(data_dir, random.choice(span[:40]), random)


def flip_in_another_item(data_dir, random):
    _, _, span = random.choice([item for item in _list_items(data_dir.db) if item[0] != b"key"])
    return _flip(data_dir, random.choice(span), random)


def flip_in_the_root(data_dir, random):
    """It has the names of the buckets, and the small ones themselves."""
    with BoltReader(data_dir.db) as reader:
        start = reader.meta.root_page * PAGE
    size = len(data_dir.db.read_bytes()[start:].rstrip(b"\0"))
    return _flip(data_dir, start + random.randrange(size), random)


def lose_a_block(data_dir, random):
    size = random.choice((SECTOR, PAGE))
    offset = random.randrange(0, data_dir.db.stat().st_size, size)
    return _change(data_dir, offset, random.choice((bytes(size), random.randbytes(size))))


def lose_records_before_import(data_dir, random):
    """Release 1.1.0 took the count of a page as it was, and gave checksums to the rest."""
    with BoltReader(data_dir.db) as reader:
        items = [item for page in reader.iterate(b"key") for item in page]
        first = random.randrange(len(items))
        lost = items[first : first + random.choice((1, 2, 8))]
        rewrite_bolt(reader, data_dir.imported_db, {b"key": [item for item in items if item not in lost]})
    import_bolt(data_dir.imported_db, data_dir.member)
    return BoltDamage(f"{len(lost)} records lost from {lost[0][0]!r}", b"key", decode_revision(lost[0][0])[0])


DAMAGES = [
    *[flip_in_a_head, flip_in_a_record] * 2,
    *[flip_in_a_count, flip_in_another_item, flip_in_the_root, lose_a_block, lose_records_before_import],
]


def _list_pages(content):
    """Return the offsets of branches and leaves."""
    return [at for at in range(2 * PAGE, len(content), PAGE) if PAGE_HEADER.unpack_from(content, at)[0] == at // PAGE]


def _list_items(path):
    """Return bucket, key and offsets of each item."""
    content, found = path.read_bytes(), []
    with BoltReader(path) as reader:
        for name in reader.bucket_names():
            for key, value in (item for page in reader.iterate(name) for item in page):
                start = content.index(key + value)
                found.append((name, key, range(start, start + len(key + value))))
    return found


def _flip(data_dir, offset, random):
    return _change(data_dir, offset, bytes([data_dir.db.read_bytes()[offset] ^ 1 << random.randrange(8)]))


def _change(data_dir, offset, content):
    old = data_dir.db.read_bytes()[offset : offset + len(content)]
    changed = [offset + at for at, byte in enumerate(content) if byte != old[at]] or [0]
    damage = BoltDamage(f"{len(content)} bytes at {offset}: {old[:4]!r} became {content[:4]!r}")
    for name, key, span in _list_items(data_dir.db):
        if changed[0] in span and changed[-1] < span.stop + (PAGE if len(content) > 1 else 0):
            damage.bucket, damage.revision = name, decode_revision(key)[0] if name == b"key" else 0
    overwrite(data_dir.db, offset, content)
    return damage
