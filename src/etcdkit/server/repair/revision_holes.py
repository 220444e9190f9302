"""Finds revisions without a record. Each revision has records, numbered from 0, until a compaction removes them.

No checksum shows such a loss if it happened in a bbolt file, even after the import. The last records of a revision can
still be lost without a trace.
"""

from collections.abc import Iterator

from etcdkit.storage.backend.salvage.walk import Gap
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.revisions import decode_revision


class RecordRuns:
    """The names of records, as runs without a hole. They may come in any order, but most must ascend."""

    def __init__(self) -> None:
        self._firsts: list[bytes] = []
        self._lasts: list[bytes] = []
        self._last = (-2, 0)

    def add(self, name: bytes) -> None:
        main, sub = revision = decode_revision(name)
        if self._last == (main, sub - 1) or (not sub and self._last[0] == main - 1):
            self._lasts[-1] = name
        else:
            self._firsts.append(name)
            self._lasts.append(name)
        self._last = revision

    def find_holes(self, compacted: int) -> Iterator[Gap]:
        """Yield a gap wherever a record after the revision `compacted` is missing before another one."""
        before: bytes | None = None
        for first, last in sorted(zip(self._firsts, self._lasts, strict=True)):
            main, sub = decode_revision(first)
            known = decode_revision(before) if before else (1, 0)  # an empty database has the revision 1
            has_predecessor = known >= (main, sub - 1) if sub else max(known[0], compacted) >= main - 1
            if main > compacted and not has_predecessor:
                yield Gap(buckets.KEY, before, first)
            before = max(before or last, last)
