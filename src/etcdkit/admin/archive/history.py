"""Finds the archives of a folder that are needed to restore a revision.

    full 100    100-180    180-260    full 300    260-340    340-400
    ^base       ^-------- restore 200 --------^

The newest full archive up to the revision is the base; incremental ones lead from there to the revision. If some are
missing, a later full archive can do, because it has the history since the last compaction.

A cluster that was restored from an older backup goes back to earlier revisions and gives them another meaning. So the
archives are split into histories, in which revisions only grow (lineage.py).
"""

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.errors import AdminError


class NotArchived(AdminError):
    """No archive has the revision, or the time; `str()` says what there is."""


class Record(NamedTuple):
    """A revision, and a time at which the cluster had reached it."""

    revision: int
    time_ms: int
    is_read: bool = False  # A read has shown it as the newest revision. Otherwise it is that of a full archive.


class History(NamedTuple):
    """Archives in which each revision has one meaning, the oldest first."""

    number: int
    archives: list[Archive]
    # After the archive of this time a compaction left none of its keys: the cluster may have been emptied, or not.
    doubted_ms: int = -1

    def is_doubted(self, archive: Archive) -> bool:
        """Return whether the later archives may be of another cluster, without a proof."""
        return archive.time_ms <= self.doubted_ms


def first_revision(archives: Sequence[Archive]) -> int:
    """Return the revision of the oldest full archive. It has earlier ones, too, back to its last compaction."""
    return next((archive.revision for archive in archives if archive.is_full), archives[0].revision)


def last_revision(archives: Sequence[Archive]) -> int:
    """An incremental archive may end before the full one that was made at the same time."""
    return max(archive.revision for archive in archives)


def find_record(records: Iterable[Record], time_ms: int) -> Record | None:
    """Return the last record of a history up to a time: the highest revision, and when it was last seen."""
    return max((record for record in records if record.time_ms <= time_ms), default=None)


def plan_restore(
    history: Sequence[Archive], revision: int, compact_revision_of: Callable[[Archive], int]
) -> list[Archive]:
    """Return the archives to read, in this order. Raise NotArchived."""
    for at in reversed(range(len(history))):
        if history[at].is_full and history[at].revision <= revision:
            chain = _follow(history[at:], revision)
            if chain:
                return chain
    for archive in history:
        if archive.is_full and archive.revision > revision and compact_revision_of(archive) <= revision:
            return [archive]
    first, last = first_revision(history), last_revision(history)
    if first <= revision <= last:
        raise NotArchived(
            f"revision {revision} is not in the archives: it was compacted before it was saved, or a file is missing"
        )
    raise NotArchived(f"revision {revision} is not in the archives: they have {first} to {last}")


def _follow(archives: Sequence[Archive], revision: int) -> list[Archive]:
    """Return the first archive and the incremental ones that lead to the revision; nothing if one is missing."""
    chain = [archives[0]]
    reached = archives[0].revision
    for archive in archives[1:]:
        if reached >= revision:
            break
        if archive.base is not None and archive.base <= reached < archive.revision:
            chain.append(archive)
            reached = archive.revision
    return chain if reached >= revision else []
