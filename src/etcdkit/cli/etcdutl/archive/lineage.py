"""Splits the archives of a folder into histories.

A cluster that was restored, emptied or replaced begins a new history, always with a full archive. The archives
themselves show that: a full one is compared with the keys before it. So a copy of the archives alone is enough, and so
is a folder of an older version. The comparison reads both, so the archiver notes each result in INDEX_NAME, one archive
a line: `<number of the history> <file name>`.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from etcdkit.base.invariant import StorageError
from etcdkit.cli.etcdutl.archive.folder import Archive, list_archives
from etcdkit.cli.etcdutl.archive.history import History, NotArchived, last_revision, plan_restore
from etcdkit.cli.etcdutl.archive.key_state import KeyState, read_meta, read_state
from etcdkit.cli.etcdutl.archive.verify import ArchiveDamaged, compact_revision_of
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.revisions import decode_revision

INDEX_NAME: Final = "histories.index"
# etcd 3.5.0 to 3.5.2 may save the index of an entry before its changes.
INDEX_TOLERANCE: Final = 1

_LINE: Final = re.compile(r"^(\d{1,9}) (\S+)\s*$", re.MULTILINE)


def read_histories(folder: Path) -> list[History]:
    """Return the histories of a folder, the oldest first. Raise OSError."""
    archives = list_archives(folder)
    noted = _read_index(folder)
    histories: list[History] = []
    for archive in archives:
        number = noted.get(archive.path.name)
        if histories:
            last = histories[-1]
            before = noted.get(last.archives[-1].path.name)
            if number is not None and before is not None:
                is_same = number == before
            else:
                is_same = not archive.is_full or continues(last.archives, archive)
            if is_same:
                last.archives.append(archive)
                continue
        histories.append(History(max(number or 0, histories[-1].number + 1 if histories else 1), [archive]))
    return histories


def format_index(histories: Sequence[History]) -> str:
    return "".join(f"{history.number} {archive.path.name}\n" for history in histories for archive in history.archives)


def _read_index(folder: Path) -> dict[str, int]:
    try:
        text = (folder / INDEX_NAME).read_text(errors="replace")
    except FileNotFoundError:
        return {}
    return {name: int(number) for number, name in _LINE.findall(text)}


def continues(archives: Sequence[Archive], full: Archive) -> bool:
    """Return whether a full archive is of the same history as those before it, as far as anything shows."""
    if full.revision < last_revision(archives):
        return False
    try:
        found = _read_newest_state(archives)
        return found is None or _agrees(*found, full)
    except (ArchiveDamaged, StorageError):
        return True  # A file that cannot be read contradicts nothing.


def read_last_state(archives: Sequence[Archive]) -> tuple[Archive, KeyState]:
    """Return the keys at the end of a history, after the full archive that they come from.

    Raise NotArchived, ArchiveDamaged or StorageError.
    """
    chain = plan_restore(archives, last_revision(archives), read_compact_revision)
    return chain[0], read_state(chain)


def read_compact_revision(archive: Archive) -> int:
    return compact_revision_of(read_meta(archive))


def _read_newest_state(archives: Sequence[Archive]) -> tuple[Archive, KeyState] | None:
    """If the end of the history cannot be read, the newest full archive that can is the next best."""
    for candidate in (archives, *([archive] for archive in reversed(archives) if archive.is_full)):
        try:
            return read_last_state(candidate)
        except (NotArchived, ArchiveDamaged, StorageError):
            continue
    return None


def _agrees(base: Archive, before: KeyState, full: Archive) -> bool:
    after = KeyState()
    after.read(full, max(before.revision, read_compact_revision(full)))
    if after.revision == before.revision:
        return after.fingerprint == before.fingerprint
    # A compaction has removed the revision that could be compared. What is left of that time must still fit.
    if not _keys_fit(before, after) or _has_lost_all(before, after):
        return False
    return not _was_bumped(full, before.revision) and _has_same_log(base, full)


def _keys_fit(before: KeyState, after: KeyState) -> bool:
    """Return whether the keys of `after` that are old enough are in `before`, as they were or in an earlier version."""
    for key, new in after.keys.items():
        if new.create_revision > before.revision:
            continue
        old = before.keys.get(key)
        if old is None or old.create_revision != new.create_revision:
            return False
        if old != new and (new.mod_revision <= before.revision or new.version <= old.version):
            return False
    return True


def _has_lost_all(before: KeyState, after: KeyState) -> bool:
    """Return whether no key is left, as if the cluster was emptied. That is normal if all keys had a lease."""
    has_survivor = any(key.create_revision <= before.revision for key in after.keys.values())
    return not has_survivor and any(not key.lease for key in before.keys.values())


def _was_bumped(full: Archive, after: int) -> bool:
    """Return whether `snapshot restore --bump-revision` has left its record behind a revision."""
    with BoltReader(full.path) as reader:
        pages = reader.iterate(buckets.NAMES[buckets.KEY])
        return any(not value and decode_revision(name)[0] > after for items in pages for name, value in items)


def _has_same_log(old: Archive, new: Archive) -> bool:
    """Return whether both may come from one raft log: a member has stayed, and each revision had an entry."""
    old_members, new_members = _read_member_ids(old), _read_member_ids(new)
    if old_members and new_members and not old_members & new_members:
        return False
    old_index, new_index = (meta.decode_u64(read_meta(archive).get(meta.CONSISTENT_INDEX)) for archive in (old, new))
    return not old_index or new_index - old_index + INDEX_TOLERANCE >= new.revision - old.revision


def _read_member_ids(archive: Archive) -> set[bytes]:
    with BoltReader(archive.path) as reader:
        return {key for items in reader.iterate(buckets.NAMES[buckets.MEMBERS]) for key, _ in items}
