"""Kinds of damage to the data directory of a stopped member, each made by one small function."""

import os
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Final

from etcdkit.storage.backend.pages.page_file import BRANCH, LEAF, PageFile, children_of, kind_of, read_free_pages
from etcdkit.storage.wal.record import ENTRY, encode_frame

Damage = Callable[[Path], None]
SECTOR_BYTES: Final = 512
NOISE: Final = bytes(range(1, 256)) * 20


# -- the log


def log_lost(member: Path) -> None:
    shutil.rmtree(member / "wal")


def log_sector_zeroed(member: Path) -> None:
    _write(_log(member), _end_of(_log(member)) // 2 // SECTOR_BYTES * SECTOR_BYTES, bytes(SECTOR_BYTES))


def log_bit_flipped(member: Path) -> None:
    log = _log(member)
    position = _end_of(log) // 3
    _write(log, position, bytes([log.read_bytes()[position] ^ 4]))


def log_begins_with_noise(member: Path) -> None:
    _write(_log(member), 0, NOISE[:300])


def log_file_cut_off(member: Path) -> None:
    os.truncate(_log(member), _end_of(_log(member)) * 2 // 3)


def log_end_zeroed(member: Path) -> None:
    log = _log(member)
    end = _end_of(log)
    _write(log, end // 2, bytes(end - end // 2))


def log_ends_in_a_full_disk(member: Path) -> None:
    """The last write did not fit, and the next segment could not be prepared."""
    log = _log(member)
    end = _end_of(log)
    _write(log, end, encode_frame(ENTRY, 1 << 30, NOISE[:1000])[:100])
    os.truncate(log, end + 100)
    (member / "wal/1.tmp").write_bytes(bytes(1000))


# -- the store


def store_lost(member: Path) -> None:
    (member / "snap/db").unlink()


def store_cut_in_half(member: Path) -> None:
    os.truncate(_data(member), _data(member).stat().st_size // 2)


def store_left_by_a_full_disk(member: Path) -> None:
    """A defragmentation did not fit: the unfinished version is there still."""
    (member / "snap/db.tmp.99").write_bytes(_data(member).read_bytes()[:20_000])


def leaf_zeroed(member: Path) -> None:
    _damage_page(member, LEAF, bytes(4096))


def leaf_overwritten(member: Path) -> None:
    _damage_page(member, LEAF, NOISE[:4096])


def leaf_head_zeroed(member: Path) -> None:
    _damage_page(member, LEAF, bytes(SECTOR_BYTES))


def branch_zeroed(member: Path) -> None:
    _damage_page(member, BRANCH, bytes(4096))


def first_meta_zeroed(member: Path) -> None:
    _write(_data(member), 0, bytes(4096))


def second_meta_zeroed(member: Path) -> None:
    _write(_data(member), 4096, bytes(4096))


def list_of_buckets_zeroed(member: Path) -> None:
    file = PageFile(_data(member))
    _write(_data(member), file.roots[0].main_root * file.page_bytes, bytes(4096))
    file.close()


# -- snapshots of the log


def newest_snapshot_garbled(member: Path) -> None:
    newest = max((member / "snap").glob("*.snap"))
    _write(newest, 10, NOISE[:50])


def lock_files_lost(member: Path) -> None:
    for path in member.rglob("*lock"):
        path.unlink()


def cut_off_unused_space(member: Path) -> None:
    """Make the log short, so that copies of it take no time. It is as good as before."""
    os.truncate(_log(member), _end_of(_log(member)) + 4096)


def _log(member: Path) -> Path:
    return max((member / "wal").glob("*.wal"))


def _end_of(log: Path) -> int:
    """Return the end of the records: zeros follow."""
    return (len(log.read_bytes().rstrip(b"\0")) + 7) // 8 * 8


def _data(member: Path) -> Path:
    return member / "snap/db"


def _damage_page(member: Path, kind: int, content: bytes) -> None:
    """Overwrite the beginning of a page in the middle of the keys."""
    file = PageFile(_data(member))
    free = read_free_pages(file, file.roots[0]) or set()
    pages = [number for number in range(2, file.roots[0].last_page + 1) if number not in free]
    branches = [number for number in pages if kind_of(file.read_page(number)) == BRANCH]
    largest = max(branches, key=lambda number: len(children_of(file.read_page(number)) or ()))
    children = children_of(file.read_page(largest)) or []
    number = largest if kind == BRANCH else children[len(children) // 2][1]
    _write(_data(member), number * file.page_bytes, content)
    file.close()


def _write(path: Path, offset: int, content: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)
