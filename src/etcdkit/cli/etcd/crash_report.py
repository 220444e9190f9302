"""Names the store and the recovery steps if the process crashes.

LMDB follows the offsets and sizes in its mapped file. If they are damaged, or if the file is cut off or unreadable, the
process gets SIGSEGV or SIGBUS, or aborts, before a checksum can be compared.

A handler of Python's `signal` module would run only after the failed instruction, so never. This one is called by the C
library, on the thread that crashed. It writes a prepared text and its stack, and exits with 2, as upstream does.
"""

from __future__ import annotations

import ctypes
import faulthandler
import os
from pathlib import Path
from typing import Final

from etcdkit.storage.backend.damage import CRASH_SIGNALS
from etcdkit.storage.rescue_command import rescue_hint

STDERR: Final = 2
EXIT_CRASHED: Final = 2

_texts: dict[int, bytes] = {}


def _on_crash(number: int) -> None:
    try:
        os.write(STDERR, _texts[number])
        faulthandler.dump_traceback(STDERR, all_threads=False)
    finally:
        os._exit(EXIT_CRASHED)


_HANDLER: Final = ctypes.CFUNCTYPE(None, ctypes.c_int)(_on_crash)


def report_crashes(store: Path) -> None:
    """Install the handler for the member whose store is in this folder."""
    libc = ctypes.CDLL(None)
    for number in CRASH_SIGNALS:
        _texts[number] = os.fsencode(
            f"etcd: crashed with {number.name}. The usual cause is that {store.absolute()}/*/data.mdb is damaged. "
            f"Start the member again: that verifies the file. If it fails, recover it. {rescue_hint(store)}\n"
        )
        libc.signal(int(number), _HANDLER)
