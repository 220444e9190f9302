"""Which archives are removed.

    --keep N    the N newest full archives stay, with the incremental ones after them

That rule alone lets a cluster that has lost its data push the good archives out. So those of a history that has ended
also stay until they are as old as N regular archives would have made them. Its last full archive, with the incremental
ones after it, is never removed: nothing newer has that data.

If a compaction leaves no key to compare, the cluster may have lost its data, or its keys come and go. The archives
before that stay by age, too. A queue ends a history in this way at each full archive, so in a row of such histories
only the first keeps its last archives for ever.

A change of access control adds an extra full archive between the regular ones. Extra ones do not count for --keep,
which would then cover less time. Each history keeps its N newest. If an older one goes, the incremental ones after it
stay, so their keys can still be restored, with older users and roles.

Later archives may lack the v2 keys: a member has withheld them, or is upstream's. Upstream's look like those of a
cluster without v2 keys. So the last full archive that has the keys always stays, in the folder and in each history.
Only the files decide that, because the process that saved them may have ended.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from math import inf
from typing import NamedTuple

from etcdkit.admin.access import AdminLog
from etcdkit.admin.archive.auth_state import read_auth_state
from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.history import History
from etcdkit.admin.errors import reason_of
from etcdkit.base.invariant import StorageError
from etcdkit.storage.bolt.v2_trailer import has_trailer


class Retention(NamedTuple):
    """The policy of one folder."""

    keep: int  # Full archives; 0 keeps all.
    period_seconds: float  # The regular time between two of them.

    def list_outdated(self, histories: Sequence[History], now: float) -> list[Archive]:
        """Return the archives to remove, the oldest first."""
        if self.keep <= 0:
            return []
        extra = {archive for history in histories for archive in self._list_extra(history.archives)}
        surplus = (archive for history in histories for archive in self._list_surplus(history.archives, extra))
        return sorted({*self._list_old(histories, now, extra), *surplus}, key=lambda archive: archive.time_ms)

    def _list_extra(self, archives: Sequence[Archive]) -> Iterator[Archive]:
        """Yield the full archives that came before their time, and differ from the one before in access control."""
        if all(archive.is_full for archive in archives):
            return
        before, regular_ms = None, -inf
        for archive in (archive for archive in archives if archive.is_full):
            if before and archive.time_ms - regular_ms < self.period_seconds * 1000 and _differ(before, archive):
                yield archive
            else:
                regular_ms = archive.time_ms
            before = archive

    def _list_surplus(self, archives: Sequence[Archive], extra: Collection[Archive]) -> Iterator[Archive]:
        """Yield the older extra archives, and the incremental ones that nothing leads to without them."""
        surplus = [archive for archive in archives if archive in extra][: -self.keep]
        reached = 0
        for group in _split_at_full(archives):
            if group[0] in surplus:
                yield group.pop(0)
                if group and (group[0].base or 0) > reached:
                    yield from group
                    continue
            reached = max([reached, *(archive.revision for archive in group)])

    def _list_old(self, histories: Sequence[History], now: float, extra: Collection[Archive]) -> list[Archive]:
        full = [it for history in histories for it in history.archives if it.is_full and it not in extra]
        if len(full) <= self.keep:
            return []
        surplus_before_ms = full[-self.keep].time_ms
        old_before_ms = (now - self.keep * self.period_seconds) * 1000
        outdated = []
        follows_doubt = False
        for history in histories:
            groups = _split_at_full(history.archives, extra)
            ends_in_doubt = history.is_doubted(history.archives[-1])
            for group in groups if follows_doubt and ends_in_doubt else groups[:-1]:
                goes_by_age = history is not histories[-1] or history.is_doubted(group[0])
                if group[-1].time_ms < (min(surplus_before_ms, old_before_ms) if goes_by_age else surplus_before_ms):
                    outdated += group
            follows_doubt = ends_in_doubt
        return outdated


def list_last_with_v2(histories: Sequence[History], log: AdminLog) -> set[Archive]:
    """Return the archives that must stay for their v2 keys."""
    scopes = [[archive for history in histories for archive in history.archives]]
    # Histories that end in doubt do not count for themselves: a queue would keep all its full archives.
    scopes += [history.archives for history in histories[:-1] if not history.is_doubted(history.archives[-1])]
    return {archive for archives in scopes for archive in _search_v2_keys(archives, log)}


def _search_v2_keys(archives: Sequence[Archive], log: AdminLog) -> Iterator[Archive]:
    """Yield the last full archive that has v2 keys, and the later ones that cannot be read."""
    for archive in reversed(archives):
        try:
            if archive.is_full and has_trailer(archive.path):
                yield archive
                return
        except OSError as error:
            log.warn(f"{archive.path} is kept, because it may have v2 keys, and cannot be read: {reason_of(error)}")
            yield archive


def _differ(first: Archive, second: Archive) -> bool:
    with suppress(StorageError):
        return read_auth_state(first) != read_auth_state(second)
    return False


def _split_at_full(archives: Sequence[Archive], skipped: Collection[Archive] = ()) -> list[list[Archive]]:
    """Return each full archive that is not skipped, together with the archives up to the next one."""
    groups: list[list[Archive]] = []
    for archive in archives:
        if (archive.is_full and archive not in skipped) or not groups:
            groups.append([])
        groups[-1].append(archive)
    return groups
