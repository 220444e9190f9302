"""`--experimental-memory-mlock`: locks the member's memory, so that the kernel does not swap it out or drop pages.

The store is a file that LMDB maps into memory. The mapping is larger than the file, but only the existing part of
it uses memory. So the whole process is locked, each page when it is first used (MCL_ONFAULT): the store as it is read
at the start, its growth, and later replacements. etcd locks only its database file.

The kernel counts addresses, not pages, against RLIMIT_MEMLOCK: the limit must be infinite, or the process privileged
(CAP_IPC_LOCK). Like etcd, the member does not start if locking fails. The lock lasts as long as the process.
"""

import ctypes
import logging
import os
import resource
from typing import Final

from etcdkit.base.log import log_info
from etcdkit.embed.settings.errors import StartError

# From Linux's <sys/mman.h>.
MCL_CURRENT: Final = 1
MCL_FUTURE: Final = 2
MCL_ONFAULT: Final = 4


def lock_memory(log: logging.Logger) -> None:
    """Lock this process's memory. Raise StartError if the system does not allow it."""
    # From the C library that is already loaded: its file name differs between systems.
    mlockall = getattr(ctypes.CDLL(None, use_errno=True), "mlockall", None)
    if mlockall is None:
        raise StartError("--experimental-memory-mlock: this system cannot lock memory")
    soft, _ = resource.getrlimit(resource.RLIMIT_MEMLOCK)
    limit = "infinite" if soft == resource.RLIM_INFINITY else f"{soft} bytes"
    if mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT) != 0:
        reason = os.strerror(ctypes.get_errno()).lower()
        raise StartError(
            f"--experimental-memory-mlock: mlockall: {reason} (RLIMIT_MEMLOCK is {limit}; it must be infinite, "
            "or the process must have CAP_IPC_LOCK)"
        )
    log_info(log, "locked the memory of this process, the store included", memlock_limit=limit)
