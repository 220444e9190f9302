"""With this folder in PYTHONPATH, each Python process takes etcdkit's fallbacks, and lacks what macOS lacks."""

import errno
import fcntl
import importlib
import os
import resource
import signal
import socket
import sys

LINUX_ONLY = {
    os: "fdatasync posix_fallocate posix_fadvise sched_getaffinity memfd_create pidfd_open eventfd pipe2 O_TMPFILE",
    fcntl: "F_OFD_SETLK F_OFD_GETLK",
    resource: "RUSAGE_THREAD prlimit",
    signal: "SIGPWR SIGRTMIN SIGRTMAX",
    socket: "TCP_KEEPIDLE TCP_USER_TIMEOUT TCP_INFO",
}
real_fcntl = fcntl.fcntl


def fcntl_with_full_sync(fd, command, *arguments):
    return os.fsync(fd) if command == fcntl.F_FULLFSYNC else real_fcntl(fd, command, *arguments)


def refuse_linux(event, arguments):
    if event in ("open", "os.listdir", "os.scandir") and str(arguments[0]).startswith(("/proc/", "/dev/shm")):
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), arguments[0])
    if event == "ctypes.dlsym" and arguments[1] in ("sync_file_range", "malloc_trim"):
        raise AttributeError(arguments[1])


for module, names in LINUX_ONLY.items():
    for name in names.split():
        vars(module).pop(name, None)
# This calls sched_getaffinity. A build without that has the alias.
os.process_cpu_count = os.cpu_count
fcntl.F_FULLFSYNC = 51
fcntl.fcntl = fcntl_with_full_sync
sys.addaudithook(refuse_linux)

# Only for these imports: other modules would look for the libraries of macOS.
sys.platform = "darwin"
importlib.import_module("etcdkit.base.host.socket_options")
importlib.import_module("etcdkit.base.host.system")
sys.platform = "linux"
