"""A small disk for tests: a tmpfs in a mount namespace of its own, which other processes reach through /proc."""

from __future__ import annotations

import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

from tests.support.machine import need_namespaces
from tests.support.patience import PATIENCE_SECONDS

MIB = 1 << 20


class SmallDisk:
    def __init__(self, path):
        self.path = path
        self._ballast = path / "ballast"

    @property
    def free_bytes(self):
        return shutil.disk_usage(self.path).free

    def leave_free(self, size_bytes):
        """Grow or shrink a file of no use, until so much is free."""
        with self._ballast.open("ab") as file:
            size = self._ballast.stat().st_size + self.free_bytes - int(size_bytes)
            file.truncate(size)
            os.posix_fallocate(file.fileno(), 0, size)

    def large_files(self):
        """Return the names of the files above 1 MiB, except the ballast."""
        paths = [Path(folder, name) for folder, _, names in os.walk(self.path) for name in names]
        sizes = {}
        for path in paths:
            try:
                sizes[path] = path.stat().st_size
            except FileNotFoundError:  # it is being removed
                continue
        return sorted(path.name for path, size in sizes.items() if size > MIB and path != self._ballast)


@contextmanager
def small_disk(mount_point, size_bytes, *, in_memory=True):
    """The disk ends with the process that holds the namespace: when its standard input closes.

    A cgroup counts the files of a tmpfs as memory. Without `in_memory`, the disk is an ext4 image, which needs root.
    """
    need_namespaces()
    mount_point.mkdir()
    if in_memory:
        user, mount = ["--user", "--map-root-user"], f'mount -t tmpfs -o size={size_bytes},mode=700 tmpfs "$0"'
    else:
        create = f'truncate -s {size_bytes} "$0.img" && mkfs.ext4 -q -m 0 -T largefile "$0.img"'
        user, mount = [], f'{create} && mount -o loop "$0.img" "$0" && rm "$0.img"'
    command = ["unshare", *user, "--mount", "sh", "-c", f'{mount} && cd "$0" && echo && read wait', mount_point]
    holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        assert holder.stdout.readline() == b"\n"
        yield SmallDisk(Path(f"/proc/{holder.pid}/cwd"))
    finally:
        holder.communicate(timeout=PATIENCE_SECONDS)
