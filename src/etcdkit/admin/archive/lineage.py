"""Splits the archives of a folder into histories.

A cluster that was restored, emptied or replaced begins a new history, always with a full archive. The archives
themselves show that: a full one is compared with the keys before it. So a copy of the archives alone is enough, and so
is a folder of an older version. The comparison reads both, so the archiver notes each result in INDEX_NAME, one archive
a line: `<number of the history> <file name>`, and ` ?` if it is doubted (`History.is_doubted`).

The line of a new archive is written before the archive has its name, and gets its newline afterwards. So only a line
with a newline shows that a file was lost.
"""

import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.admin.archive.folder import Archive, list_archives, parse_name, read_bucket
from etcdkit.admin.archive.history import History, NotArchived, last_revision, plan_restore
from etcdkit.admin.archive.key_state import KeyState, read_state
from etcdkit.admin.archive.verify import ArchiveDamaged, compact_revision_of, read_meta
from etcdkit.admin.errors import file_errors
from etcdkit.base.invariant import StorageError
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.revisions import decode_revision

INDEX_NAME: Final = "histories.index"
# etcd 3.5.0 to 3.5.2 may save the index of an entry before its changes.
INDEX_TOLERANCE: Final = 1

_LINE: Final = re.compile(r"^(\d{1,9}) (\S+)( \?)?\s*$", re.MULTILINE)


class LineageVerdict(NamedTuple):
    """What the comparison of a full archive with those before it has shown."""

    is_same: bool  # It counts as the same history.
    is_doubtful: bool = False  # No key was left to compare, and nothing else differs.


SAME: Final = LineageVerdict(is_same=True)
ENDED: Final = LineageVerdict(is_same=False)


def read_histories(folder: Path) -> list[History]:
    """Return the histories of a folder, the oldest first. Raise OSError."""
    archives = list_archives(folder)
    noted, doubted = _parse_index(_read_index(folder))
    histories: list[History] = []
    for archive in archives:
        number = noted.get(archive.path.name)
        verdict = SAME
        if histories:
            name_before = histories[-1].archives[-1].path.name
            if number is not None and name_before in noted:
                verdict = LineageVerdict(number == noted[name_before], name_before in doubted)
            elif archive.is_full:
                verdict = compare(histories[-1].archives, archive)
        append_archive(histories, archive, verdict, number or 0)
    return histories


def list_histories(folder: str | Path) -> list[History]:
    """Return the histories of a folder with their archives, the oldest first. Raise AdminError."""
    with file_errors(folder):
        return read_histories(Path(folder))


def append_archive(histories: list[History], archive: Archive, verdict: LineageVerdict, number: int = 0) -> None:
    """Add the newest archive. If it begins a history, that has at least `number`."""
    if histories and verdict.is_doubtful:
        histories[-1] = histories[-1]._replace(doubted_ms=histories[-1].archives[-1].time_ms)
    if histories and verdict.is_same:
        histories[-1].archives.append(archive)
    else:
        histories.append(History(max(number, histories[-1].number + 1 if histories else 1), [archive]))


def format_index(histories: Sequence[History]) -> str:
    return "".join(
        f"{history.number} {archive.path.name}{' ?' if history.is_doubted(archive) else ''}\n"
        for history in histories
        for archive in history.archives
    )


def list_lost_ends(folder: Path, history: History, *, is_newest: bool) -> list[str]:
    """Return a sentence for each archive that the index has after the end of a history. Retention removes none such."""
    noted, _ = _parse_index(_read_index(folder).rpartition("\n")[0])
    return [
        f"{name} is missing: {INDEX_NAME} lists it after the last archive of timeline {history.number}"
        for name, number in noted.items()
        if name > history.archives[-1].path.name and (is_newest or number == history.number)
        if parse_name(Path(name)) and not (folder / name).exists()
    ]


def _read_index(folder: Path) -> str:
    try:
        return (folder / INDEX_NAME).read_text(errors="replace")
    except FileNotFoundError:
        return ""


def _parse_index(text: str) -> tuple[dict[str, int], set[str]]:
    """Return the history of each file name, and the names that are doubted."""
    lines = _LINE.findall(text)
    return {name: int(number) for number, name, _ in lines}, {name for _, name, mark in lines if mark}


def compare(archives: Sequence[Archive], full: Archive) -> LineageVerdict:
    """Return whether a full archive is of the same history as those before it, as far as anything shows."""
    if full.revision < last_revision(archives):
        return ENDED
    with suppress(ArchiveDamaged, StorageError):
        if found := _read_newest_state(archives):
            return _compare_keys(*found, full)
    return SAME  # A file that cannot be read contradicts nothing.


def read_last_state(archives: Sequence[Archive]) -> tuple[Archive, KeyState]:
    """Return the keys at the end of a history, after the full archive that they come from.

    Raise NotArchived, ArchiveDamaged or StorageError.
    """
    chain = plan_restore(archives, last_revision(archives), read_compact_revision)
    return chain[0], read_state(chain)


def read_compact_revision(archive: Archive) -> int:
    return compact_revision_of(read_meta(archive.path))


def _read_newest_state(archives: Sequence[Archive]) -> tuple[Archive, KeyState] | None:
    """If the end of the history cannot be read, the newest full archive that can is the next best."""
    for candidate in (archives, *([archive] for archive in reversed(archives) if archive.is_full)):
        with suppress(NotArchived, ArchiveDamaged, StorageError):
            return read_last_state(candidate)
    return None


def _compare_keys(base: Archive, before: KeyState, full: Archive) -> LineageVerdict:
    after = KeyState()
    after.read(full, max(before.revision, read_compact_revision(full)))
    if after.revision == before.revision:
        return LineageVerdict(after.fingerprint == before.fingerprint)
    # A compaction has removed the revision that could be compared. What is left of that time must still fit.
    if not _keys_fit(before, after) or _was_bumped(full, before.revision) or not _has_same_log(base, full):
        return ENDED
    if not before.keys or any(key.create_revision <= before.revision for key in after.keys.values()):
        return SAME
    # No key is left, as if the cluster was emptied. That is normal if all keys had a lease.
    return LineageVerdict(is_same=all(key.lease for key in before.keys.values()), is_doubtful=True)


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


def _was_bumped(full: Archive, after: int) -> bool:
    """Return whether `snapshot restore --bump-revision` has left its record behind a revision."""
    items = read_bucket(full.path, buckets.NAMES[buckets.KEY])
    return any(not value and decode_revision(name)[0] > after for name, value in items)


def _has_same_log(old: Archive, new: Archive) -> bool:
    """Return whether both may come from one raft log: a member has stayed, and each revision had an entry."""
    old_members, new_members = (dict(read_bucket(it.path, buckets.NAMES[buckets.MEMBERS])) for it in (old, new))
    if old_members and new_members and old_members.keys().isdisjoint(new_members):
        return False
    old_index, new_index = (meta.decode_u64(read_meta(it.path).get(meta.CONSISTENT_INDEX)) for it in (old, new))
    return not old_index or new_index - old_index + INDEX_TOLERANCE >= new.revision - old.revision
