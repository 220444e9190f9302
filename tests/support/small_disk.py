"""A small disk for tests: a tmpfs in a mount namespace of its own, which other processes reach through /proc."""

import os
import shutil
from contextlib import contextmanager
from pathlib import Path

from benchmarks.private_disk import private_disk
from tests.support.machine import need_namespaces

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
    need_namespaces()
    with private_disk(mount_point, size_bytes, in_memory=in_memory) as path:
        yield SmallDisk(path)
