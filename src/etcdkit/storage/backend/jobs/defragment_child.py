"""The child process of a defragmentation. Its argument is the journal's descriptor. After the start (child_process.py):

parent   the path of a new store version
child    "copied"      it has closed the store
child    "verified"
parent   an offset in the journal; any number of times
child    "replayed"    the copy has the changes up to there, and is synced and closed
"""

import sys
from contextlib import closing
from pathlib import Path
from typing import Final

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.jobs.child_process import Parent, run_child
from etcdkit.storage.backend.jobs.journal import read_journal
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.repack import verify_copy, write_copy
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.backend.writer import BackendWriter
from etcdkit.storage.maintenance_rules import check_copy

# LMDB keeps the changed pages of a transaction in memory, and each change can touch another page. These limits are
# above those of the member's commits, so that the copy catches up even if syncs take most of the time.
COMMIT_BYTES: Final = 32 * 1024 * 1024
COMMIT_CHANGES: Final = 30_000


def defragment(parent: Parent, reader: BackendReader, journal: int) -> None:
    original, path = reader.version, Path(parent.receive())
    with closing(original), closing(reader):
        write_copy(reader, path)
    parent.answer("copied")
    verify_copy(original, path)
    parent.answer("verified")
    offset = 0
    while True:
        end = parent.receive()
        try:
            while offset < end:
                # Each open chooses a map with room for the next commit.
                with closing(StoreVersion(path)) as copy:
                    offset = _replay_some(copy, journal, offset, end)
        except StoreDamaged as error:
            raise StorageError(f"the copy is corrupt: {error.what}") from error
        parent.answer("replayed")


def _replay_some(copy: StoreVersion, journal: int, start: int, end: int) -> int:
    """Commit the next changes to the copy, and return the offset after them."""
    offset, count = start, 0
    with copy.env.begin(write=True) as txn:
        writer = BackendWriter(copy, txn)
        for bucket, changes, offset in read_journal(journal, start, end):
            writer.write(bucket, changes)
            count += len(changes)
            if offset - start >= COMMIT_BYTES or count >= COMMIT_CHANGES:
                break
        writer.finish()
        # Pages can be half empty.
        check_copy(copy.path.parent, store_bytes=copy.file_bytes(), missing_bytes=2 * (offset - start))
    return offset


if __name__ == "__main__":
    sys.exit(run_child(defragment))
