"""A disk that can lose power: ext4 on a loop device, whose image is a file of the test.

A cut shuts the file system down, so the kernel writes nothing more, and the next mount replays the journal. The loop
device has no cache of its own: it keeps each page that the kernel has sent, and never tears one.

Rules
  * `enter_namespaces` comes first, so no other process sees the mounts.
  * The kernel releases a loop device with its mount, and a mount with its namespace. So a killed test leaves nothing.
  * The shutdown is sent only to a descriptor whose device is the loop device of this image.
"""

import ctypes
import enum
import fcntl
import os
import shutil
import struct
import subprocess
import sys
from pathlib import Path

from tests.support.harness import clean_environment
from tests.support.patience import wait_until

EXT4_IOC_SHUTDOWN, LOGFLUSH, NOLOGFLUSH = 0x8004587D, 1, 2
SYNC_FILE_RANGE_WRITE, SYNC_FILE_RANGE_WAIT_AFTER = 2, 4
LOOP_MAJOR = 7
PAGE_BYTES = 4096
# A larger file is written back in longer pieces than a page.
PIECES_MAX = 4096
# On such a volume the WAL has short segments, so a light load reaches their ends.
SIZE = "256M"
# Without its timer, only a sync commits the journal. `noauto_da_alloc` stops ext4 from syncing a file at its rename.
MOUNT_OPTIONS = "loop,commit=3600,noauto_da_alloc,noinit_itable"


class Flushed(enum.Enum):
    """What the kernel has written by itself before the cut, besides all that was synced."""

    NOTHING = "nothing"
    JOURNAL = "the journal"  # names and sizes, but no content
    PAGES = "the journal and some pages"


def find_obstacle():
    """Return why this machine cannot cut the power, or None."""
    if sys.platform != "linux" or os.geteuid() != 0:
        return "it needs root on Linux"
    if missing := [name for name in ("mkfs.ext4", "losetup", "unshare", "ip") if not shutil.which(name)]:
        return f"it needs {', '.join(missing)}"
    for words in (["unshare", "--mount", "--net", "true"], ["losetup", "--find"]):
        if subprocess.run(words, capture_output=True).returncode:
            return f"this machine refuses `{' '.join(words)}`"
    return None


def run(*words):
    done = subprocess.run(words, env=clean_environment(), capture_output=True, text=True)
    assert done.returncode == 0, f"{words}: {done.stderr}"


def enter_namespaces(folder):
    """Give this process its own mounts and loopback, and a tmpfs in `folder`. Call it before any thread starts."""
    os.unshare(os.CLONE_NEWNS | os.CLONE_NEWNET)
    run("mount", "--make-rprivate", "/")
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "tmpfs", "-o", "mode=700", "power", folder)


class Disk:
    def __init__(self, path):
        """`path` is the mount point, below the folder of `enter_namespaces`."""
        self.path = path
        self._image = path.with_suffix(".img")
        self._is_mounted = False

    def create(self):
        self.path.mkdir()
        run("mkfs.ext4", "-q", "-b", str(PAGE_BYTES), "-m", "0", "-N", "512", "-J", "size=4", self._image, SIZE)
        self.mount()

    def mount(self):
        run("mount", "-t", "ext4", "-o", MOUNT_OPTIONS, self._image, self.path)
        self._is_mounted = True

    def unmount(self):
        """After Ctrl-C, it may not be mounted."""
        was_mounted, self._is_mounted = self._is_mounted, False
        if was_mounted:
            # The children of a killed member may still have files open.
            wait_until(lambda: run("umount", self.path) is None, ignoring=AssertionError, pause_seconds=0.01)

    def remount(self):
        """This writes everything to the disk, unless its power is cut."""
        self.unmount()
        self.mount()

    def save(self, name):
        """Write everything to the disk, and keep a copy of it. Return the path of the copy."""
        self.unmount()
        copy = self._image.with_suffix(f".{name}")
        run("cp", "--sparse=always", self._image, copy)
        self.mount()
        return copy

    def load(self, copy):
        self.unmount()
        run("cp", "--sparse=always", copy, self._image)
        self.mount()

    def cut(self, flushed, rng):
        """Cut the power. Until it is mounted again, each write fails."""
        if flushed is Flushed.PAGES:
            for file in sorted(path for path in self.path.rglob("*") if path.is_file()):
                _write_some_pages(file, rng)
        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            self.check_own(descriptor)
            how = NOLOGFLUSH if flushed is Flushed.NOTHING else LOGFLUSH
            fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, struct.pack("I", how))
        finally:
            os.close(descriptor)

    def check_own(self, descriptor):
        """Raise unless the descriptor is on this disk. Not an `assert`, which `python -O` would remove."""
        device = os.fstat(descriptor).st_dev
        backing = Path(f"/sys/dev/block/{LOOP_MAJOR}:{os.minor(device)}/loop/backing_file")
        if os.major(device) != LOOP_MAJOR or backing.read_text().rstrip("\n") != str(self._image):
            raise RuntimeError(f"{self.path} is not on the loop device of {self._image}")


def _write_some_pages(file, rng):
    """Write a random half of the file's changes, as the kernel may do at any time."""
    sync_file_range = ctypes.CDLL(None).sync_file_range
    sync_file_range.argtypes = (ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint)
    with file.open("rb") as opened:
        size = file.stat().st_size
        piece = PAGE_BYTES * (1 + size // PAGE_BYTES // PIECES_MAX)
        for offset in range(0, size, piece):
            if rng.getrandbits(1):
                assert sync_file_range(opened.fileno(), offset, piece, SYNC_FILE_RANGE_WRITE) == 0
        assert sync_file_range(opened.fileno(), 0, 0, SYNC_FILE_RANGE_WAIT_AFTER) == 0
