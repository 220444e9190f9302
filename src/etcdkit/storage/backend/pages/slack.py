"""Slack: the room inside a store's pages that a defragmentation would free. It is estimated, and never stored.

Revisions and their checksums are appended, which fills pages. Only a compaction makes holes in them, and LMDB merges
only pages that are less than a quarter full. So an estimate holds until the next compaction. The other buckets are
small, and count as full.
"""

from collections.abc import Generator
from typing import Any

from etcdkit.storage.backend.checksums.blocks import DATABASE
from etcdkit.storage.backend.pages.page_file import PageFile
from etcdkit.storage.backend.pages.tree import Tree
from etcdkit.storage.schema import buckets


class Slack:
    """The slack of one store version; 0 until it is measured."""

    def __init__(self, file: PageFile) -> None:
        self._file = file
        self._found: dict[bytes, tuple[int, float]] = {}  # for each database: its leaves, and the share to be saved

    def measure_steps(self, txn: Any) -> Generator[None]:
        """Renew the estimate. Only the first step needs `txn`: under writes, an open one would grow the file."""
        trees = {name: Tree(self._file, txn.get(name, b"")) for name in (buckets.NAMES[buckets.KEY], DATABASE)}
        for tree in trees.values():
            tree.keep_edges()
        for name, tree in trees.items():
            share = yield from tree.estimate_slack()
            self._found[name] = (tree.leaves, share)

    def measure(self, txn: Any) -> None:
        """Run `measure_steps` to its end."""
        for _ in self.measure_steps(txn):
            continue

    def size_bytes(self, txn: Any) -> int:
        """Return the estimate for a later transaction: new leaves are full, and freed ones take their slack along."""
        pages = 0.0
        for name, (leaves, share) in self._found.items():
            pages += share * min(leaves, Tree(self._file, txn.get(name, b"")).leaves)
        return round(pages) * self._file.page_bytes
