"""Limits the CPU time and the disk of a running member. It needs root."""

import os
import re
import tempfile
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from typing import Final

from benchmarks.memory_limit import retry_removal
from benchmarks.private_disk import private_disk

# A common cloud volume, with the read-ahead of RHEL's default tuning.
READS_PER_SECOND: Final = 3_000
READ_BYTES_PER_SECOND: Final = 125_000_000
READ_AHEAD_KIB: Final = 4096
VOLUME_BYTES: Final = 16 << 30  # a sparse file
LOOP_MAJOR: Final = 7


def half_core(pid: int) -> AbstractContextManager[None]:
    """Like a limit of 500m in Kubernetes: 50 ms in each period of 100 ms."""
    return _restricted(pid, v1={"cpu.cfs_quota_us": "50000"}, v2=("cpu.max", "50000"))


def slow_reads(pid: int, folder: Path, bytes_per_second: int = READ_BYTES_PER_SECOND) -> AbstractContextManager[None]:
    device = _device_of(folder)
    v1 = {
        "blkio.throttle.read_iops_device": f"{device} {READS_PER_SECOND}",
        "blkio.throttle.read_bps_device": f"{device} {bytes_per_second}",
    }
    return _restricted(pid, v1=v1, v2=("io.max", f"{device} riops={READS_PER_SECOND} rbps={bytes_per_second}"))


@contextmanager
def own_volume(mount_point: Path) -> Iterator[Path]:
    """Yield a folder on a new loop device, so that no disk of the machine is tuned."""
    with private_disk(mount_point, VOLUME_BYTES, in_memory=False) as folder, read_ahead(folder, READ_AHEAD_KIB):
        yield folder


@contextmanager
def read_ahead(folder: Path, kib: int) -> Iterator[None]:
    """Tune the loop device of a folder. It counts for files that are opened later."""
    assert os.major(folder.stat().st_dev) == LOOP_MAJOR, "only a disk of our own may be tuned"
    setting = Path(f"/sys/dev/block/{_device_of(folder)}/queue/read_ahead_kb")
    before = setting.read_text()
    setting.write_text(str(kib))
    try:
        yield
    finally:
        setting.write_text(before)


def _device_of(folder: Path) -> str:
    device = folder.stat().st_dev
    return f"{os.major(device)}:{os.minor(device)}"


@contextmanager
def _restricted(pid: int, *, v1: dict[str, str], v2: tuple[str, str]) -> Iterator[None]:
    """Write the settings for this machine's version of cgroups. With v2, the process must have a group of its own."""
    lines = re.findall(r"\d+:(.*?):(.*)", Path(f"/proc/{pid}/cgroup").read_text())
    paths = {controller: path for controllers, path in lines for controller in controllers.split(",")}
    controller = next(iter(v1)).partition(".")[0]
    if controller not in paths:
        group, (name, value) = Path(f"/sys/fs/cgroup{paths['']}"), v2
        (group.parent / "cgroup.subtree_control").write_text("+" + name.partition(".")[0])
        (group / name).write_text(value)
        yield
        return
    group = Path(tempfile.mkdtemp(prefix="etcdkit-", dir=f"/sys/fs/cgroup/{controller}{paths[controller]}"))
    try:
        for name, value in {**v1, "cgroup.procs": str(pid)}.items():
            (group / name).write_text(value)
        yield
    finally:
        retry_removal(lambda: _dissolve(group))


def _dissolve(group: Path) -> None:
    for pid in (group / "cgroup.procs").read_text().split():
        with suppress(ProcessLookupError):
            (group.parent / "cgroup.procs").write_text(pid)
    group.rmdir()
