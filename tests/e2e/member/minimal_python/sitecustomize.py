"""With this folder in PYTHONPATH, Python runs on Linux, but lacks the names that depend on how it was built."""

import os
import re
from importlib import import_module

OPTIONAL = {
    "os": r"fdatasync|posix_f\w+|POSIX_FADV_\w+|sched_\w+|sendfile|memfd_create|pidfd_open|copy_file_range|RWF_\w+",
    "fcntl": r"F_OFD_\w+|F_[GS]ETPIPE_SZ|F_\w*SEAL\w*",
    "mmap": r"MADV_\w+",
    "resource": r"RUSAGE_THREAD|prlimit",
    "socket": r"TCP_(?!NODELAY)\w+",
}

for module, pattern in OPTIONAL.items():
    names = vars(import_module(module))
    for name in list(names):
        if re.fullmatch(pattern, name):
            del names[name]
# This calls sched_getaffinity. A build without that has the alias.
os.process_cpu_count = os.cpu_count
