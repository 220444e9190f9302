"""Holds: reads in slices keep the history that they need, although a compaction passes them.

etcd's reads have a transaction, so a compaction cannot disturb them. Ours use the index and the backend as they are in
each slice. So the removal of compacted revisions waits for them. New reads are refused at once all the same.

Rules
  * Only work that advances by itself has a hold. A client that stops reading must not stop the removal.
  * A leader's snapshot replaces the history, and ends all holds. A read that then misses its revision starts again.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Final, TypeVar

from etcdkit.base.errors import Compacted

# Higher than every revision.
NO_HOLD: Final = 1 << 63

Result = TypeVar("Result")


class Holds:
    """The revisions from which the history of one store must stay."""

    def __init__(self) -> None:
        self._revisions: list[int] = []  # one for each read in progress

    @property
    def oldest(self) -> int:
        return min(self._revisions, default=NO_HOLD)

    def __contains__(self, revision: int) -> bool:
        return revision in self._revisions

    def end_all(self) -> None:
        self._revisions = []

    def run(
        self, get_revision: Callable[[], int], begin: Callable[[], Generator[None, None, Result]]
    ) -> Generator[None, None, Result]:
        """Run the read that `begin` makes, and hold a revision meanwhile. The revision must not be compacted."""
        while True:
            revisions, revision = self._revisions, get_revision()
            revisions.append(revision)
            try:
                return (yield from begin())
            except Compacted:
                if revisions is self._revisions:  # the request itself names a compacted revision
                    raise
            finally:
                revisions.remove(revision)
