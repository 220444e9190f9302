"""Names the store and the recovery steps if the process crashes.

LMDB follows the offsets and sizes in its mapped file. If they are damaged, or if the file is cut off or unreadable, the
process gets SIGSEGV or SIGBUS, or aborts, before a checksum can be compared.

A handler of Python's `signal` module would run only after the failed instruction, so never. This one is called by the C
library, on the thread that crashed. It writes a prepared text and its stack, and exits with 2, as upstream does. It
also leaves a file, so that the next start reads the store in a child process first, and does not crash again.
"""

import ctypes
import faulthandler
import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from etcdkit.server.datadir.layout import DataDir
from etcdkit.storage.backend.damage import CRASH_SIGNALS
from etcdkit.storage.rescue_command import rescue_advice

STDERR: Final = 2
EXIT_CRASHED: Final = 2

_texts: dict[int, bytes] = {}
_marks: list[Path] = []


def _on_crash(number: int) -> None:
    try:
        with suppress(OSError):
            _marks[-1].touch(mode=0o600)
        os.write(STDERR, _texts[number])
        faulthandler.dump_traceback(STDERR, all_threads=False)
    finally:
        os._exit(EXIT_CRASHED)


_HANDLER: Final = ctypes.CFUNCTYPE(None, ctypes.c_int)(_on_crash)


def report_crashes(path: Path, wal_dir: Path) -> None:
    """Install the handler for the member of this data directory."""
    data_dir = DataDir(path.absolute(), wal_dir.absolute())
    advice = rescue_advice(data_dir.path, data_dir.separate_wal)
    _marks.append(data_dir.crash_mark)
    libc = ctypes.CDLL(None)
    for number in CRASH_SIGNALS:
        _texts[number] = os.fsencode(
            f"etcd: crashed with {number.name}. The usual cause is that {data_dir.db} is corrupt. "
            f"Start the member again: that verifies the file. If it fails, recover it. {advice}\n"
        )
        libc.signal(int(number), _HANDLER)
