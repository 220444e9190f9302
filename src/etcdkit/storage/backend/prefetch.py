"""Tells the kernel which pages of a member's store will be read next.

A store that easily fits into memory needs no hints. It keeps the kernel's read-ahead, and Linux notes which of its
pages are in use. In a map for random access it does not, and evicts busy pages as early as idle ones.

In a larger store, read-ahead may load megabytes for each value, and evict as much. So it is mapped for random access,
as in bbolt, and a page fault reads one page. Where that is too little, the pages are looked up in the tree:

    a scan that has read from the disk      the next leaves, and their values
    a look-up that has read from the disk   the pages around it, if the store fits into memory or look-ups go in order
    a large value                           all its pages, before it is read
    a look-up soon after a cold one         the same, if the cold value had several pages

These are hints, which never change a result. Readers end their step when `disk_reads` grows. The clock only saves a
system call: on cached pages, steps have the same size however slow the machine is.

A store counts as large above half of the memory that is available for the page cache. A cold scan of it needs up to
three times the CPU time, which shows only on a fast disk, and the event loop still waits for each read. Snapshots,
defragmentation and offline commands have a map of their own, which keeps read-ahead. So does a member on macOS.
"""

from collections import deque
from itertools import islice
from time import perf_counter
from typing import Any, Final

from etcdkit.base.host import system
from etcdkit.base.host.memory_limit import find_page_cache_bytes
from etcdkit.storage.backend.pages.page_file import PageFile
from etcdkit.storage.backend.pages.tree import Tree
from etcdkit.storage.schema import buckets

# A read that takes less time has not waited for a disk.
DISK_SECONDS_MIN: Final = 0.000_02
# With read-ahead, single reads are not timed. The kernel is asked this often instead: about a step of a hash.
DISK_CHECK_SECONDS: Final = 0.003
# A store keeps read-ahead up to this share of the page cache. The WAL and other processes need some, too.
READ_AHEAD_SHARE_MAX: Final = 0.5
# Scans load whole windows. Cloud disks limit the number of requests, and neighbouring pages are often needed soon.
WINDOW_BYTES: Final = 128 * 1024
# How far a scan prefetches in one round. A sync of the WAL may queue behind two rounds: 17 ms at 125 MB/s.
AHEAD_WINDOWS: Final = 8
AHEAD_LEAVES: Final = 128
# So many of those are searched for values at once. The others arrive meanwhile.
SEARCHED_LEAVES: Final = 64
# If the pages of values are this rare, to search for them costs more than their page faults.
LEAVES_PER_RARE_PAGE: Final = 32
# Scans stop prefetching after so many rounds without a disk read.
COLD_ROUNDS: Final = 16
AROUND_BYTES: Final = 512 * 1024
# Look-ups go in order if one is so close behind one of the last few.
NEAR_PAGES: Final = 16
RECENT_LOOK_UPS: Final = 8
# A smaller value costs at most eight disk reads.
LARGE_VALUE_BYTES: Final = 32 * 1024
# After a smaller value of several pages came from the disk, so many look-ups prefetch their own pages.
COLD_LOOK_UPS: Final = 16
MEMORY_CHECK_SECONDS: Final = 1.0

_RECORDS: Final = buckets.NAMES[buckets.KEY]


class Prefetcher:
    """Prefetches for one store version. `name` is that of an LMDB database, and `began` is from `perf_counter`."""

    def __init__(self, file: PageFile, *, is_enabled: bool) -> None:
        self._file = file
        self._window_pages = WINDOW_BYTES // file.page_bytes
        self.is_enabled = is_enabled
        self.disk_reads = 0  # How many look-ups and chunks have read from the disk.
        # LMDB tells the size of a value only after reading it, so scans and commits note the large records here.
        # The first look-up replaces None by the range of pages, which never move within a store version.
        self.large_records: Any = {}
        if is_enabled:
            from sortedcontainers import SortedDict  # it would be a tenth of the imports of a child process

            self.large_records = SortedDict()
        self._disk_input = system.count_disk_input()
        self._cold_rounds = 0
        self._scan_position = (b"", b"")  # where the last scan has paused: its database and its next key
        self._scan_prefetched = 0  # records from there on
        self.cold_look_ups = 0  # How many more look-ups should call `load_cold`.
        self._recent_pages: deque[int] = deque(maxlen=RECENT_LOOK_UPS)
        self._fits = False
        self._check_memory_at = 0.0
        self._check_disk_at = 0.0
        self.is_random = False  # Whether the map is for random access now.
        self.on_new_map()

    # -- the kind of map

    def on_new_map(self) -> None:
        """LMDB has mapped the file, with read-ahead."""
        self.is_random = False
        if self.is_enabled:
            self._choose_access()

    def _choose_access(self) -> None:
        file_bytes, cache_bytes = self._file.count_pages() * self._file.page_bytes, find_page_cache_bytes()
        self._fits = file_bytes <= cache_bytes
        is_random = file_bytes > READ_AHEAD_SHARE_MAX * cache_bytes
        if is_random != self.is_random and self._file.advise_maps(is_random=is_random):
            self.is_random = is_random

    # -- disk reads

    def count_disk_reads(self) -> int:
        """Bring `disk_reads` up to date, and return it. Call it now and then: disk reads may change the kind of map."""
        if not self.is_random:
            self.has_waited(0.0)
        return self.disk_reads

    def has_waited(self, began: float) -> bool:
        """Return whether the read that has just ended went to the disk; with read-ahead, whether a recent one did."""
        now = perf_counter()
        if self.is_random:
            return now - began > DISK_SECONDS_MIN and self._has_read_disk()
        if now < self._check_disk_at:
            return False
        self._check_disk_at = now + DISK_CHECK_SECONDS
        return self._has_read_disk()

    def skip_earlier_reads(self) -> None:
        """Do not count what this thread has read so far: the kernel's number includes hints and other files."""
        if self.is_random:
            self._disk_input = system.count_disk_input()
        else:
            self.count_disk_reads()

    def _has_read_disk(self) -> bool:
        if not self.is_enabled:
            return False
        before, self._disk_input = self._disk_input, system.count_disk_input()
        if before == self._disk_input:
            return False
        self.disk_reads += 1
        self._cold_rounds = COLD_ROUNDS
        if perf_counter() >= self._check_memory_at:  # the file may have grown, or the memory shrunk
            self._check_memory_at = perf_counter() + MEMORY_CHECK_SECONDS
            self._choose_access()
        return True

    # -- scans

    def prepare_scan(self, txn: Any, name: bytes, start: bytes, size: int) -> int:
        """Call `load_ahead` if the store is cold, or the next `size` records may have a large one; else return 0."""
        if not self.is_random:
            return 0
        if self._scan_prefetched and self._scan_position == (name, start):
            return self._scan_prefetched
        if self._cold_rounds:
            self._cold_rounds -= 1
        elif name != _RECORDS or not self._is_large_near(start, size):
            return 0
        count = self.load_ahead(txn, name, start)
        self._has_read_disk()
        return count

    def pause_scan(self, name: bytes, start: bytes, prefetched: int) -> None:
        """A scan that goes on at `start`, also in a later transaction, need not search for these records again."""
        self._scan_position, self._scan_prefetched = (name, start), prefetched

    def _is_large_near(self, start: bytes, revisions: int) -> bool:
        following: bytes | None = next(self.large_records.irange(start), None)
        return following is not None and int.from_bytes(following[:8]) - int.from_bytes(start[:8]) <= revisions

    def load_ahead(self, txn: Any, name: bytes, start: bytes) -> int:
        """Prefetch the records from `start` on, and return after how many to call again. It waits only for leaves."""
        if not self.is_random:
            return 0
        tree = self._open_tree(txn, name)
        leaves = self._load_leaves(tree, start)
        if tree.value_pages * LEAVES_PER_RARE_PAGE < tree.leaves and not self.large_records:
            return len(leaves) * tree.records // tree.leaves // 2
        windows: set[int] = set()
        count = 0
        for leaf in leaves[:SEARCHED_LEAVES]:
            records, values = tree.read_leaf(leaf, b"" if count else start)
            for position, first, end in values:
                self._load_windows(first, end, windows)
                if len(windows) >= AHEAD_WINDOWS:
                    self._load_following(windows)
                    return count + position + 1
            count += records
        return count

    def peek_keys(self, txn: Any, name: bytes, start: bytes, count: int) -> list[bytes]:
        """Return unverified keys from `start` on, read from the leaves alone; none if few values have own pages."""
        tree = self._open_tree(txn, name)
        if not self.is_enabled or tree.value_pages <= tree.leaves:
            return []
        keys: list[bytes] = []
        for leaf in islice(tree.iterate_leaves(start), count + 1):
            began = perf_counter()
            keys += tree.read_keys(leaf, start)
            if len(keys) >= count:
                break
            if self.has_waited(began) and self.is_random and keys:
                self._load_leaves(tree, keys[-1])
        return keys[:count]

    def _load_leaves(self, tree: Tree, start: bytes) -> list[int]:
        leaves: list[int] = []
        windows: set[int] = set()
        for leaf in islice(tree.iterate_leaves(start), AHEAD_LEAVES):
            leaves.append(leaf)
            self._load_windows(leaf, leaf + 1, windows)
            if len(windows) >= AHEAD_WINDOWS:
                break
        return leaves

    def _load_following(self, windows: set[int]) -> None:
        """If a scan goes in file order, let the disk read the next round while this one is used."""
        last = max(windows)
        if last - min(windows) < 2 * len(windows):
            self._file.prefetch((last + 1) * self._window_pages, AHEAD_WINDOWS * self._window_pages)

    def _load_windows(self, first_page: int, end_page: int, loaded: set[int]) -> None:
        size = self._window_pages
        for window in range(first_page // size, (end_page - 1) // size + 1):
            if window not in loaded:
                loaded.add(window)
                self._file.prefetch(window * size, size)

    # -- look-ups

    def load_large(self, txn: Any, record: bytes) -> None:
        """Prefetch one of `large_records`."""
        pages = self.large_records[record]
        if pages is None:
            pages = self.large_records[record] = self._open_tree(txn, _RECORDS).find_pages(record)
        self._file.prefetch(pages.start, len(pages))

    def load_cold(self, txn: Any, record: bytes) -> None:
        """Prefetch a record of unknown size, so that it needs one disk request instead of one for each page."""
        self.cold_look_ups -= 1
        pages = self._open_tree(txn, _RECORDS).find_pages(record)
        self._file.prefetch(pages.start, len(pages))

    def load_around(self, txn: Any, record: bytes) -> None:
        """Prefetch the neighbours of a record that came from the disk, if they are likely to be read."""
        pages = self._open_tree(txn, _RECORDS).find_pages(record)
        size = AROUND_BYTES // self._file.page_bytes
        if any(0 <= pages.start - page < NEAR_PAGES for page in self._recent_pages):
            self._file.prefetch(pages.stop, size)
        elif self._fits:
            self._file.prefetch(pages.start - pages.start % size, size)
        elif len(pages) > 1 and record not in self.large_records:
            self.cold_look_ups = COLD_LOOK_UPS
        self._recent_pages.append(pages.stop)
        self.skip_earlier_reads()

    def _open_tree(self, txn: Any, name: bytes) -> Tree:
        """In a write transaction, this is the tree of the last commit."""
        return Tree(self._file, txn.get(name, b""))
