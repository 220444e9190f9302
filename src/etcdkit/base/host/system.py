"""The system calls and constants that not every system or build of Python has, each with a fallback.

Production runs on Linux. The fallbacks let a developer run a member and the pytest fixtures on macOS. Code that only
reads diagnostics from /proc, and works without them, is not here.

A Python that was built for an old C library, such as conda-forge's, lacks some names even on Linux. So a function is
looked up before its use, and Linux's constants are numbers here.

A call that only tunes or measures something raises no error: an emulator or a filter of system calls may refuse it.

Clients import this module for `fsync`, also on Windows, so the import must stay cheap and portable.
"""

import errno
import functools
import os
import re
import signal
import struct
import sys
from collections.abc import Callable, Iterable, Set
from contextlib import suppress
from typing import IO, Final, NamedTuple

if sys.platform != "win32":
    import fcntl
    import resource

IS_LINUX: Final = sys.platform == "linux"
IS_MACOS: Final = sys.platform == "darwin"
# The errors of a call that this kernel or file system does not have.
NOT_SUPPORTED: Final = (errno.EINVAL, errno.ENOSYS, errno.EOPNOTSUPP, errno.ENOTSUP, errno.ENOLCK)
# The same, and the errors of a call that a filter of system calls, or a security module, forbids.
REFUSED: Final = (*NOT_SUPPORTED, errno.EPERM, errno.EACCES)
# Linux has the same numbers on all processors.
_F_OFD_SETLK: Final = 37
_F_SETLEASE: Final = 1024
_F_SETPIPE_SZ: Final = 1031
_F_SETSIG: Final = 10
_MADV_NORMAL: Final = 0
_MADV_RANDOM: Final = 1
_POSIX_FADV_DONTNEED: Final = 4
_POSIX_FADV_WILLNEED: Final = 3
_PR_SET_DUMPABLE: Final = 4
_RUSAGE_THREAD: Final = 1
_SEEK_DATA: Final = 3
_SEEK_HOLE: Final = 4
_SYNC_FILE_RANGE_WRITE: Final = 2
# Linux cuts a longer hint down to the disk's read-ahead, which has this default.
_PREFETCH_BYTES_MAX: Final = 128 * 1024
# Here a file lease sees every reader. On overlayfs, FUSE or NFS, a reader can use the layer below, or another host.
_FILE_SYSTEMS_WITHOUT_LAYERS: Final = (b"ext2", b"ext3", b"ext4", b"xfs", b"btrfs", b"tmpfs")


# -- files


def fsync(fd: int) -> None:
    """Make a file durable. On macOS, `os.fsync` leaves the data in the drive's cache."""
    if IS_MACOS:
        try:
            fcntl.fcntl(fd, fcntl.F_FULLFSYNC)  # type: ignore[attr-defined]
            return
        except OSError as error:
            # Network file systems lack it. A sync that has failed is never retried: the data may be lost already.
            if error.errno not in (*NOT_SUPPORTED, errno.ENOTTY):
                raise
    os.fsync(fd)


def fdatasync(fd: int) -> None:
    """Make the data of a file durable, but perhaps not its times."""
    if IS_LINUX and hasattr(os, "fdatasync"):
        os.fdatasync(fd)
    else:
        fsync(fd)


def prefetch(fd: int, offset: int, size_bytes: int) -> None:
    """Start to read this range into the page cache. The fallback does nothing."""
    if IS_LINUX:
        advise = _find_posix_fadvise()
        with suppress(OSError, OverflowError):  # only a hint: the read reports what is wrong
            end = offset + size_bytes
            for start in range(offset, end, _PREFETCH_BYTES_MAX):
                advise(fd, start, min(end - start, _PREFETCH_BYTES_MAX), _POSIX_FADV_WILLNEED)


def list_written_ranges(fd: int, start: int, end: int) -> list[tuple[int, int]]:
    """Return the parts of this range that are no holes, as (start, end). The fallback returns the whole range."""
    if not IS_LINUX:
        return [(start, end)]
    with suppress(OSError):  # Preallocated space counts as written while it is in the page cache, as after read-ahead.
        _find_posix_fadvise()(fd, start, 0, _POSIX_FADV_DONTNEED)
    ranges: list[tuple[int, int]] = []
    while start < end:
        try:
            written = os.lseek(fd, start, _SEEK_DATA)
            hole = os.lseek(fd, written, _SEEK_HOLE)
        except OSError as error:
            if error.errno == errno.ENXIO:  # only a hole is left
                return ranges
            break
        if not start <= written < hole:  # the file system does not know these kinds of seek
            break
        ranges.append((min(written, end), min(hole, end)))
        start = hole
    return [*ranges, (start, end)] if start < end else ranges


def _find_posix_fadvise() -> Callable[[int, int, int, int], object]:
    return getattr(os, "posix_fadvise", None) or _load_posix_fadvise()


@functools.cache
def _load_posix_fadvise() -> Callable[[int, int, int, int], int]:
    import ctypes

    function = ctypes.CDLL(None).posix_fadvise
    function.argtypes = (ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_int)
    return function


def advise_maps(fd: int, *, is_random: bool) -> bool:
    """Turn read-ahead off or on in this process's maps of a file; return whether that worked. The fallback fails."""
    if not IS_LINUX:
        return False
    import ctypes

    madvise = ctypes.CDLL(None).madvise
    madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
    try:
        path = os.readlink(b"/proc/self/fd/%d" % fd).replace(b"\n", rb"\012")  # as the list of maps has it
        with open("/proc/self/maps", "rb") as maps:
            lines = [line for line in maps if line.endswith(b" %s\n" % path)]
    except OSError:
        return False
    for line in lines:
        start, end = (int(address, 16) for address in line.split()[0].split(b"-"))
        if madvise(start, end - start, _MADV_RANDOM if is_random else _MADV_NORMAL):
            return False
    return bool(lines)


def reopen_for_writing(fd: int) -> int | None:
    """Return a new descriptor of an open file, which need not have a name. The fallback returns None."""
    if IS_LINUX:
        with suppress(OSError):
            return os.open(f"/proc/self/fd/{fd}", os.O_RDWR | os.O_CLOEXEC)
    return None


def is_last_use(fd: int) -> bool:
    """Return whether it is certain that a file has no name, and is open nowhere else. The fallback is never certain."""
    if not IS_LINUX:
        return False
    try:
        if os.fstat(fd).st_nlink or _find_file_system(fd) not in _FILE_SYSTEMS_WITHOUT_LAYERS:
            return False
        # An open during the lease sends a signal, and the default one would end the process.
        fcntl.fcntl(fd, _F_SETSIG, signal.SIGURG)
        fcntl.fcntl(fd, _F_SETLEASE, fcntl.F_WRLCK)  # refused if the file is open elsewhere
        fcntl.fcntl(fd, _F_SETLEASE, fcntl.F_UNLCK)
    except OSError:
        return False
    return True


def _find_file_system(fd: int) -> bytes | None:
    """Return the type of the mount through which a file was opened. Raise OSError."""
    with open(f"/proc/self/fdinfo/{fd}", "rb") as info:
        mount_ids = [line.split()[1] for line in info if line.startswith(b"mnt_id:")]
    with open("/proc/self/mountinfo", "rb") as mounts:
        return next((line.partition(b" - ")[2].split()[0] for line in mounts if line.split()[0] in mount_ids), None)


def enlarge_pipe(fd: int, size_bytes: int) -> None:
    """Let a pipe hold so much, if that is allowed. The fallback keeps the system's size."""
    if IS_LINUX:
        with suppress(OSError):
            fcntl.fcntl(fd, _F_SETPIPE_SZ, size_bytes)


def start_writeback(fd: int, offset: int, size_bytes: int) -> None:
    """Start to write this range to disk, without waiting. The fallback leaves all work to the next sync."""
    if IS_LINUX and _load_sync_file_range()(fd, offset, size_bytes, _SYNC_FILE_RANGE_WRITE) != 0:
        import ctypes

        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


@functools.cache
def _load_sync_file_range() -> Callable[[int, int, int, int], int]:
    import ctypes

    function = ctypes.CDLL(None, use_errno=True).sync_file_range
    function.argtypes = (ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint)
    return function


def allocate(fd: int, size_bytes: int) -> None:
    """Extend a file to at least this size, and reserve the disk space. The fallback reserves none."""
    if IS_LINUX and hasattr(os, "posix_fallocate"):
        os.posix_fallocate(fd, 0, size_bytes)
    elif os.fstat(fd).st_size < size_bytes:
        os.ftruncate(fd, size_bytes)


def take_ofd_lock(fd: int, *, is_shared: bool) -> None:
    """Take an open-file-description lock on a whole file, or raise OSError.

    Callers take an flock, too. On other systems that is the only lock, as it is upstream.
    """
    if IS_LINUX:
        kind = fcntl.F_RDLCK if is_shared else fcntl.F_WRLCK
        # struct flock of 64-bit Linux: l_type, l_whence, l_start, l_len, l_pid; length 0 is "to the end".
        fcntl.fcntl(fd, _F_OFD_SETLK, struct.pack("hhqqi4x", kind, os.SEEK_SET, 0, 0, 0))


def open_in_memory(name: str) -> IO[bytes]:
    """Return a new file that has no path and is on no disk, or raise OSError."""
    if hasattr(os, "memfd_create"):
        return open(os.memfd_create(name), "wb")
    if not IS_LINUX:
        raise OSError("this system has no files in memory")
    import tempfile

    return tempfile.TemporaryFile(dir="/dev/shm")


# -- sockets


class Ports(NamedTuple):
    """Names a TCP socket of 127.0.0.1. Connections to different ports can have the same local port."""

    local: int
    remote: int = 0  # of a listener


def find_port_owners(wanted: Set[Ports], pids: Iterable[int]) -> dict[Ports, int]:
    """Return which of the processes has each socket. No entry if none of them has.

    The fixtures need this, and come with the client. psutil would add a C extension to each client's installation.
    """
    if not IS_LINUX:
        return {ports: pid for pid in pids for ports in _list_ports_by_lsof(pid) if ports in wanted}
    with open("/proc/self/net/tcp") as table:
        # Both ports, and the inode. The bytes of the address are in reverse order.
        found = re.findall(r"(?m)^ *\d+: 0100007F:(\w{4}) \w{8}:(\w{4}) (?:\S+ +){6}(\d+)", table.read())
    sockets = {
        f"socket:[{inode}]": ports
        for local, remote, inode in found
        if (ports := Ports(int(local, 16), int(remote, 16))) in wanted
    }
    return {sockets[link]: pid for pid in pids for link in _list_descriptors(pid) if link in sockets}


def _list_descriptors(pid: int) -> list[str]:
    links = []
    with suppress(OSError):  # the process has ended
        for number in os.listdir(f"/proc/{pid}/fd"):
            with suppress(OSError):  # closed meanwhile
                links.append(os.readlink(f"/proc/{pid}/fd/{number}"))
    return links


def _list_ports_by_lsof(pid: int) -> list[Ports]:
    listing = _read_output("lsof", "-nP", "-a", "-p", str(pid), "-iTCP", "-Fn")
    found = re.findall(r"(?m)^n127\.0\.0\.1:(\d+)(?:->\S+:(\d+))?", listing)
    return [Ports(int(local), int(remote or 0)) for local, remote in found]


# -- processes


def reap_others_until_end(pid: int) -> None:
    """Reap each child that ends before this one, which is left to its owner. The fallback returns at once."""
    if sys.platform == "linux":  # Only there can a process adopt children.
        with suppress(ChildProcessError):  # SIGCHLD is ignored, so the system reaps them
            while (ended := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)) and ended.si_pid != pid:
                os.waitpid(ended.si_pid, 0)


def lower_priority(steps: int) -> None:
    """Raise the nice value of this process, if that is allowed. The process must have only one thread.

    A forked child makes the call, because systemd's `SystemCallFilter=~@resources` kills the caller. A process cannot
    ask what its filter allows, and the usual filters of containers allow the call.
    """
    pid = os.getpid()
    with suppress(OSError):
        if child := os.fork():
            os.waitpid(child, 0)
            return
        try:
            if IS_LINUX:
                import ctypes

                ctypes.CDLL(None).prctl(_PR_SET_DUMPABLE, ctypes.c_ulong(0))  # If it is killed, it leaves no core dump.
            os.setpriority(os.PRIO_PROCESS, pid, os.getpriority(os.PRIO_PROCESS, pid) + steps)
        finally:
            os._exit(0)


def read_soft_limit(which: int) -> int | None:
    """Return a resource limit of this process; None if there is none, or the system does not tell."""
    try:
        soft, _ = resource.getrlimit(which)
    except OSError, ValueError:
        return None
    return None if soft == resource.RLIM_INFINITY else soft


def count_major_faults() -> int:
    """Return how often this thread has waited for a page from disk. The fallback counts all threads."""
    usage = _read_thread_usage()
    return usage.ru_majflt if usage else 0


def count_disk_input() -> int:
    """Return a number that grows when this thread starts a disk read, or waits for a mapped page."""
    usage = _read_thread_usage()
    return usage.ru_inblock + usage.ru_majflt if usage else 0


def _read_thread_usage() -> resource.struct_rusage | None:
    try:
        return resource.getrusage(_RUSAGE_THREAD if IS_LINUX else resource.RUSAGE_SELF)
    except OSError, ValueError:
        return None


def count_usable_cores() -> int:
    if hasattr(os, "sched_getaffinity"):
        with suppress(OSError):
            return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1


def count_open_files() -> int | None:
    """Return None if the system does not tell."""
    try:
        return len(os.listdir("/proc/self/fd" if IS_LINUX else "/dev/fd"))
    except OSError:
        return None


def list_linux_signals() -> list[int]:
    """Return the signals that end a process by default, and that macOS does not have."""
    return [signal.SIGPWR, *range(signal.SIGRTMIN, signal.SIGRTMAX + 1)] if IS_LINUX else []


def list_process_group(group: int) -> list[int]:
    """Return the ids of the processes in a process group."""
    names = os.listdir("/proc") if IS_LINUX else _read_output("ps", "-A", "-o", "pid=").split()
    pids = []
    for pid in map(int, filter(str.isdigit, names)):
        with suppress(OSError):  # it has ended meanwhile
            if os.getpgid(pid) == group:
                pids.append(pid)
    return pids


def is_mount_point(path: str | os.PathLike[str]) -> bool:
    """Return whether something is mounted there. The fallback misses a bind mount from the parent's file system."""
    real = os.fsencode(os.path.realpath(path))
    escaped = re.sub(rb"[ \t\n\\]", lambda found: b"\\%03o" % ord(found[0]), real)
    with suppress(OSError), open("/proc/self/mountinfo", "rb") as mounts:
        if any(line.split(b" ")[4] == escaped for line in mounts):
            return True
    return os.path.ismount(real)


def _read_output(*command: str) -> str:
    """The exit status is ignored: lsof and ps also fail if they only find nothing."""
    import subprocess

    return subprocess.run(command, capture_output=True, text=True, check=False).stdout
