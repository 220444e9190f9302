"""The error for a store whose files do not hold what was written."""

import signal
from pathlib import Path
from typing import Final

import lmdb

from etcdkit.base.invariant import StorageError
from etcdkit.storage.rescue_command import rescue_hint

# How LMDB ends a process on a damaged page.
CRASH_SIGNALS: Final = (signal.SIGSEGV, signal.SIGBUS, signal.SIGABRT)
# What LMDB raises for wrong content. Its other errors are about memory, permissions, locks and the disk.
LMDB_DAMAGE: Final = (
    lmdb.InvalidError,
    lmdb.VersionMismatchError,
    lmdb.CorruptedError,
    lmdb.PageNotFoundError,
    lmdb.NotFoundError,
    lmdb.IncompatibleError,
    lmdb.CursorFullError,
    lmdb.PageFullError,
    lmdb.BadTxnError,
    lmdb.BadDbiError,
    lmdb.BadValsizeError,  # our own keys always fit (long_keys.py), so this key was read from the file
    lmdb.MapResizedError,  # only one process writes, so the meta page names a wrong size
)


class StoreDamaged(StorageError):
    """Names the file, what is corrupt in it, and the recovery steps."""

    def __init__(self, file: Path, what: str) -> None:
        self.file = file
        self.what = what
        self.finding = f"{file} is corrupt: {what}"
        self.advice = rescue_hint(file)
        super().__init__(f"{self.finding}. {self.advice}")
