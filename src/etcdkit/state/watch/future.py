"""Watchers whose start revision does not exist yet, by that revision."""

from sortedcontainers import SortedDict

from etcdkit.state.watch.watcher import FUTURE, GONE, Watcher


class FutureWatchers:
    """Waiting watchers by start revision. They count as unsynced: a progress response would tell them nothing."""

    __slots__ = ("_by_revision",)

    def __init__(self) -> None:
        self._by_revision: SortedDict = SortedDict()  # start revision -> {watcher: None}

    def __bool__(self) -> bool:
        return len(self._by_revision) > 0

    def add(self, watcher: Watcher, revision: int) -> None:
        watcher.cursor = revision
        watcher.state = FUTURE
        watcher.stream.unsynced_count += 1
        self._by_revision.setdefault(revision, {})[watcher] = None

    def remove(self, watcher: Watcher) -> None:
        """Remove a waiting watcher; the caller sets its next state."""
        waiting = self._by_revision[watcher.cursor]
        del waiting[watcher]
        if not waiting:
            del self._by_revision[watcher.cursor]
        watcher.stream.unsynced_count -= 1

    def take_started(self, revision: int) -> list[Watcher]:
        """Remove and return, in order, the watchers that can start because `revision` exists now."""
        started: list[Watcher] = []
        while self._by_revision and self._by_revision.peekitem(0)[0] <= revision:
            started += self._by_revision.popitem(0)[1]
        for watcher in started:
            watcher.stream.unsynced_count -= 1
            watcher.state = GONE
        return started

    def clear(self) -> None:
        self._by_revision.clear()

    def holds(self, watcher: Watcher) -> bool:
        return watcher in self._by_revision.get(watcher.cursor, ())
