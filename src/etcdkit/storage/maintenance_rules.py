"""The rules of maintenance: which tasks may run together, and how much disk space each may take.

server/upkeep/schedule.py admits tasks by the first part. Tasks and their child processes ask the second part before
they write. Two tasks that each fit could otherwise fill the disk together.

Installing a snapshot and repairing the own store are no tasks here. The first ends a defragmentation, and the second
runs before all tasks. Each may take all of the disk but the reserve. A task that gets no disk space, thread or process,
or whose child is killed, fails alone, and logs the cause.

A client's timeout includes the wait for its turn. To shorten it, a compaction skips its configured pauses while a
defragmentation waits, and gives way if readers hold it up. The defragmentation then runs twice. While the store's map
must grow and has less than 128 MiB left, writes also wait for the running hashes.
"""

from enum import Enum, auto
from pathlib import Path
from typing import Final

from etcdkit.base.disk.space import RESERVE_BYTES, check_room, free_bytes, reserve_for
from etcdkit.base.host.memory_plan import CLIENT_SNAPSHOTS_MAX

# -- which tasks run together


class Task(Enum):
    COMPACTION = auto()
    DEFRAGMENTATION = auto()
    CLIENT_SNAPSHOT = auto()
    FOLLOWER_SNAPSHOT = auto()
    REPAIR_SNAPSHOT = auto()
    HASH = auto()
    SCRUB = auto()


AT_ONCE_MAX: Final = frozendict(
    {
        Task.COMPACTION: 1,
        Task.DEFRAGMENTATION: 1,
        # A snapshot needs a process until it is received. Slow clients must not delay a peer, so each kind has its own.
        Task.CLIENT_SNAPSHOT: CLIENT_SNAPSHOTS_MAX,
        Task.FOLLOWER_SNAPSHOT: 2,
        Task.REPAIR_SNAPSHOT: 1,
        # Each has a read transaction, and there are only store_version.READERS_MAX in all.
        Task.HASH: 4,
        Task.SCRUB: 1,
    }
)
# One of these at a time: during a defragmentation, a deletion takes a new page in the store and another in the copy.
EXCLUSIVE: Final = frozenset({Task.COMPACTION, Task.DEFRAGMENTATION})
# These wait while the store's map must grow. It cannot while they read, and they might overlap until it is full.
MAP_READERS: Final = frozenset({Task.HASH, Task.SCRUB})

# A compaction waits for older snapshots and hashes, because they keep LMDB from reusing pages. After this time in all,
# it lets a waiting defragmentation go first. For a waiting client, it goes on if the store may grow.
COMPACTION_YIELD_SECONDS: Final = 2.0
# After this time in all, it goes on if the store may grow. A slow snapshot is spooled by then (export.py).
COMPACTION_PATIENCE_SECONDS: Final = 30.0


class WhenPinned(Enum):
    """What a compaction does if an older reader pins the pages that it has freed."""

    WAIT = auto()
    GROW_OR_WAIT = auto()  # the file grows within `compaction_growth_bytes`
    GROW_OR_YIELD = auto()  # the same, but then the defragmentation goes first


def decide_when_pinned(pinned_seconds: float, *, defragmentation_waits: bool, client_waits: bool) -> WhenPinned:
    """`pinned_seconds` is how long this compaction has waited for readers so far."""
    if defragmentation_waits:  # it replaces the file anyway
        return WhenPinned.GROW_OR_YIELD if pinned_seconds >= COMPACTION_YIELD_SECONDS else WhenPinned.GROW_OR_WAIT
    # A client may time out behind a reader, or during many small commits.
    patience_seconds = COMPACTION_YIELD_SECONDS if client_waits else COMPACTION_PATIENCE_SECONDS
    return WhenPinned.GROW_OR_WAIT if pinned_seconds >= patience_seconds else WhenPinned.WAIT


# -- how much disk space they take

_COMMIT_PAGES_MIN: Final = 128
# LMDB keeps the changed pages of a commit in memory.
_COMMIT_PAGES_MAX: Final = 4096
# A deletion may also change the next leaf or a page of checksums, and LMDB reuses a page only two commits later.
_PAGES_PER_LEAF: Final = 4
# With less room than this, even a commit of one deletion may fail.
_SPARE_PAGES_MIN: Final = 64


def compaction_leaves_max(folder: Path, *, page_bytes: int, file_pages: int, free_pages: int, new_pages: int) -> int:
    """Return how many leaves a compaction may rewrite in one commit. Raise OSError if the disk is full.

    The file grows by at most 2 %, or 512 pages. Clients add `new_pages` in the same commit; a compaction must be
    faster than they are. It takes at most half of what the file and the disk have free.
    """
    check_room(folder, (_SPARE_PAGES_MIN - free_pages) * page_bytes, reserve_bytes=0)
    wanted = max(_COMMIT_PAGES_MIN, max(file_pages // 50, free_pages) // _PAGES_PER_LEAF, 2 * new_pages)
    spare_pages = free_pages + free_bytes(folder) // page_bytes
    return min(wanted, spare_pages // 2 // _PAGES_PER_LEAF, _COMMIT_PAGES_MAX)


def compaction_growth_bytes(folder: Path, *, size_bytes: int, quota_bytes: int) -> int:
    """Return how much the file can grow while the quota stays far, and a defragmentation still fits. Raise OSError."""
    below_quota = 3 * quota_bytes // 4 - size_bytes
    on_disk = free_bytes(folder) - size_bytes - 2 * RESERVE_BYTES
    return max(0, min(below_quota, on_disk))


def check_copy(folder: Path | str, *, store_bytes: int, missing_bytes: int) -> None:
    """Raise OSError unless a new store of `store_bytes` has room for the part that is not written yet."""
    check_room(folder, max(0, missing_bytes), reserve_bytes=reserve_for(store_bytes))


def check_journal(folder: Path, *, store_bytes: int, change_bytes: int) -> None:
    """Raise OSError unless changes fit into the store, and into the journal and the copy of a defragmentation."""
    check_copy(folder, store_bytes=store_bytes, missing_bytes=3 * change_bytes)


def check_snapshot(folder: Path, *, held_bytes: int) -> None:
    """Raise OSError if the disk is nearly full, and a snapshot that is being sent holds more than is still free."""
    check_room(folder, 0, reserve_bytes=min(held_bytes, RESERVE_BYTES))


def check_spare_room(folder: Path, *, store_bytes: int) -> None:
    """Raise OSError if a stalled snapshot could cause NOSPACE, or block the recovery from it.

    With this much room, a defragmentation fits. So does a spool file, so the snapshot pins no pages.
    """
    check_spool(folder, size_bytes=store_bytes)


def check_spill_may_stay(folder: Path, *, store_bytes: int) -> None:
    """Raise OSError if the WAL, the store or a defragmentation may need the space of the spilled Raft entries."""
    check_room(folder, store_bytes, reserve_bytes=RESERVE_BYTES)


def check_spool(folder: Path, *, size_bytes: int) -> None:
    """Raise OSError unless the unsent part of a snapshot may be written to a file."""
    # Twice the reserve, so that the next segment of the WAL does not end the snapshot.
    check_room(folder, size_bytes, reserve_bytes=2 * RESERVE_BYTES)
