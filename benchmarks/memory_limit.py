"""A memory limit for a process and its children: a cgroup, and samples of their memory.

The group needs root, or a part of cgroup v2 that is delegated to the user. Without it, nothing is killed, and only
`peak_bytes` shows an excess.
"""

import re
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from benchmarks.children import Children
from benchmarks.process import BenchError, memory_of

SAMPLE_SECONDS = 0.05
REMOVAL_SECONDS_MAX = 240.0
CGROUPS = Path("/sys/fs/cgroup")
NOT_ENFORCED = "a memory limit needs the right to create a cgroup with the memory controller: run as root"


class MemoryLimit:
    def __init__(self, group: Path | None) -> None:
        self.peak_bytes = 0  # anonymous memory; the kernel can reclaim the pages of files
        self.is_enforced = group is not None
        # Put it before a command. The process must start inside the group, where it reads its limit.
        self.launcher = ["sh", "-c", 'echo 0 >"$0/cgroup.procs" && exec "$@"', str(group)] if group else []
        self._group = group
        self._pid: int | None = None

    def follow(self, pid: int) -> None:
        """Sample this process from now on."""
        self._pid = pid

    @property
    def kills(self) -> int:
        if self._group is None:
            return 0
        name = "memory.events" if (self._group / "memory.events").exists() else "memory.oom_control"
        return int(re.findall(r"oom_kill (\d+)", (self._group / name).read_text())[0])

    def evict_files(self) -> None:
        """Drop the group's pages from the page cache, also those that are mapped."""
        assert self._group is not None, NOT_ENFORCED
        if (self._group / "memory.force_empty").exists():
            (self._group / "memory.force_empty").write_text("1")
        else:
            with suppress(BlockingIOError):  # it got less than it asked for: anonymous memory stays
                (self._group / "memory.reclaim").write_text((self._group / "memory.current").read_text())

    def sample_until(self, ending: threading.Event) -> None:
        children = Children()
        while not ending.wait(SAMPLE_SECONDS):
            if pid := self._pid:
                with suppress(OSError, KeyError, BenchError):  # a process has just exited
                    total_mib = sum(memory_of(each).anonymous_mib for each in (pid, *children.find(pid)))
                    self.peak_bytes = max(self.peak_bytes, int(total_mib * 2**20))


def _find_parent() -> Path | None:
    """Return the nearest group whose children can have a memory limit."""
    groups = Path("/proc/self/cgroup").read_text()
    if own := re.search(r":memory:/(.*)", groups):
        return CGROUPS / "memory" / own[1]
    if own := re.search(r"^0::/(.*)", groups, re.MULTILINE):
        # In v2, a group with processes cannot limit its children, unless it is the root.
        for path in (Path(own[1]), *Path(own[1]).parents):
            if "memory" in (CGROUPS / path / "cgroup.subtree_control").read_text().split():
                return CGROUPS / path
    return None


def _create_group(size_bytes: int) -> Path | None:
    try:
        if not (parent := _find_parent()):
            return None
        group = Path(tempfile.mkdtemp(prefix="etcdkit-", dir=parent))
    except OSError:
        return None
    if (group / "memory.max").exists():
        (group / "memory.max").write_text(str(size_bytes))
        if (group / "memory.swap.max").exists():  # a kernel may lack swap
            (group / "memory.swap.max").write_text("0")
    else:
        (group / "memory.limit_in_bytes").write_text(str(size_bytes))
        (group / "memory.swappiness").write_text("0")
    return group


def retry_removal(remove: Callable[[], object]) -> None:
    """A cgroup can be removed only when its last process has gone."""
    deadline = time.monotonic() + REMOVAL_SECONDS_MAX
    while time.monotonic() < deadline:
        with suppress(OSError):
            remove()
            return
        time.sleep(SAMPLE_SECONDS)
    remove()


@contextmanager
def memory_limit(size_bytes: int) -> Iterator[MemoryLimit]:
    """End the processes before the block ends."""
    group, ending = _create_group(size_bytes), threading.Event()
    limit = MemoryLimit(group)
    sampler = threading.Thread(target=limit.sample_until, args=[ending])
    sampler.start()
    try:
        yield limit
    finally:
        ending.set()
        sampler.join()
        if group:
            retry_removal(group.rmdir)
