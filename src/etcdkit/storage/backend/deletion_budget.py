"""Paces the deletions of a compaction, so that it does not grow the file.

LMDB writes a changed page to a new place, and reuses the old one only when no read transaction can see it. So a
compaction gets a budget of leaves to change. It gets the next budget when all readers have reached the commit of the
last one. The budget counts leaves, not records: a hundred deletions may change one leaf, or a hundred.

Old revisions lie on most pages, so without a budget a compaction can double the file, and exceed the quota. With it, a
compaction takes up to about 200 commits, and waits for snapshots and hashes as storage/maintenance_rules.py says.
"""

import sys
from collections.abc import Generator
from itertools import islice

from etcdkit.storage.backend.committer import Committer
from etcdkit.storage.backend.layers import Layers
from etcdkit.storage.backend.pages.tree import Tree
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.maintenance_rules import compaction_growth_bytes, compaction_leaves_max
from etcdkit.storage.schema import buckets


class DeletionBudget:
    """The methods take the backend's current reader."""

    def __init__(self, layers: Layers, committer: Committer) -> None:
        self._layers = layers
        self._committer = committer
        self._leaves_left = 0
        self._free_pages = sys.maxsize  # when the last budget began
        self._transaction = 0  # LMDB's number of the commit that has the last admitted deletions

    def admit(self, reader: BackendReader, keys: list[bytes], quota_bytes: int, may_grow: bool) -> int:
        """See `Backend.admit_deletions`."""
        if not self._leaves_left and self._may_renew(reader, quota_bytes, may_grow):
            self._renew(reader, quota_bytes, may_grow)
        tree = Tree(reader.version.pages, reader.txn.get(buckets.NAMES[buckets.KEY], b""))
        counts = list(islice(tree.split_by_leaf(keys), self._leaves_left))
        if counts:
            self._transaction = reader.txn.id() + self._committer.is_committing() + 1
            self._leaves_left -= len(counts)
            if not self._leaves_left:
                self._committer.is_commit_asked = True
        return sum(counts)

    def is_committed(self, reader: BackendReader) -> bool:
        """Return whether all admitted deletions are in the file."""
        current: int = reader.txn.id()
        # The expected number may never come: a new store version has its own, and an empty commit takes none.
        self._transaction = min(self._transaction, current + self._committer.is_committing() + self._layers.is_dirty)
        return current >= self._transaction

    def end_steps(self, reader: BackendReader) -> Generator[None]:
        """Estimate the slack that the deletions have left. The next compaction begins with a new budget."""
        self._leaves_left = self._transaction = 0
        yield from reader.version.slack.measure_steps(reader.txn)
        self._layers.renew_size_in_use()

    def _may_renew(self, reader: BackendReader, quota_bytes: int, may_grow: bool) -> bool:
        if not self.is_committed(reader):
            return False
        return (
            reader.version.oldest_reader() >= self._transaction or self._growth_bytes(reader, quota_bytes, may_grow) > 0
        )

    def _growth_bytes(self, reader: BackendReader, quota_bytes: int, may_grow: bool) -> int:
        if not may_grow:
            return 0
        folder = reader.version.path.parent
        return compaction_growth_bytes(folder, size_bytes=self._layers.size_bytes(), quota_bytes=quota_bytes)

    def _renew(self, reader: BackendReader, quota_bytes: int, may_grow: bool) -> None:
        version = reader.version
        page_bytes, file_bytes = version.pages.page_bytes, version.file_bytes()
        free_pages = max(0, file_bytes - version.used_bytes(reader.txn)) // page_bytes
        # What the last commit has freed cannot be reused yet, and an older reader may pin all free pages.
        is_pinned = version.oldest_reader() < reader.txn.id()
        reusable_pages = 0 if is_pinned else min(free_pages, self._free_pages)
        self._free_pages = free_pages
        self._leaves_left = compaction_leaves_max(
            version.path.parent,
            page_bytes=page_bytes,
            file_pages=file_bytes // page_bytes,
            free_pages=reusable_pages + self._growth_bytes(reader, quota_bytes, may_grow) // page_bytes,
            new_pages=(self._layers.size_bytes() - file_bytes) // page_bytes,
        )
