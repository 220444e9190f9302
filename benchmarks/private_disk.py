"""A disk in a mount namespace of its own, which other processes reach through /proc."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

UNMOUNT_SECONDS_MAX: Final = 240.0


@contextmanager
def private_disk(mount_point: Path, size_bytes: int, *, in_memory: bool) -> Iterator[Path]:
    """The disk ends with the process that holds the namespace: when its standard input closes.

    A cgroup counts the files of a tmpfs as memory. Without `in_memory`, the disk is an ext4 image, which needs root.
    """
    mount_point.mkdir()
    if in_memory:
        user, mount = ["--user", "--map-root-user"], f'mount -t tmpfs -o size={size_bytes},mode=700 tmpfs "$0"'
    else:
        create = f'truncate -s {size_bytes} "$0.img" && mkfs.ext4 -q -m 0 -T largefile "$0.img"'
        user, mount = [], f'{create} && mount -o loop "$0.img" "$0" && rm "$0.img"'
    command = ["unshare", *user, "--mount", "sh", "-c", f'{mount} && cd "$0" && echo && read wait', str(mount_point)]
    holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        assert holder.stdout is not None
        assert holder.stdout.readline() == b"\n"
        yield Path(f"/proc/{holder.pid}/cwd")
    finally:
        holder.communicate(timeout=UNMOUNT_SECONDS_MAX)
