"""A file system on a loop device of its own, whose counters include the journal and nothing from other programs."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks.process import BenchError, end_process, start_process

SECTOR_BYTES: Final = 512
# The image is sparse. Lazy initialization would write to the device during the measurement.
MOUNT_SCRIPT: Final = """
PATH="$PATH:/usr/sbin:/sbin"
truncate -s 4G image
mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 image
mkdir mounted
mount -o loop image mounted
cd mounted
echo
read wait
"""
NEEDS: Final = "counting disk writes needs root, unshare, mkfs.ext4 and loop devices"


class Written(NamedTuple):
    kilobytes: float
    writes: float
    flushes: float


@contextmanager
def counted_volume(folder: Path) -> Iterator[Path]:
    """Yield the root of a new ext4. It is mounted in a namespace that ends with this process, even after a kill."""
    if not shutil.which("unshare"):
        raise BenchError(NEEDS)
    folder.mkdir()
    with (folder / "log").open("wb") as log:
        holder = start_process(["unshare", "--mount", "sh", "-ec", MOUNT_SCRIPT], log=log, piped=True, folder=folder)
    try:
        assert holder.stdout
        if not holder.stdout.readline():
            raise BenchError(f"{NEEDS}: {(folder / 'log').read_text().strip()}")
        yield Path(f"/proc/{holder.pid}/cwd")
    finally:
        end_process(holder)


def read_written(volume: Path) -> Written:
    """Return the device's totals. Linux counts a flush without data as a write, too."""
    device = volume.stat().st_dev
    fields = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
    if len(fields) < 16:
        raise BenchError("this kernel does not count flushes")
    return Written(int(fields[6]) * SECTOR_BYTES / 1000, int(fields[4]), int(fields[15]))


def write_back(volume: Path) -> None:
    subprocess.run(["sync", "--file-system", volume], check=True)
