"""Reads the memory limit of this process from its cgroup, and derives the default memory budget from it."""

import os
import re
from pathlib import Path, PurePosixPath
from typing import Final

BUDGET_BYTES_WITHOUT_LIMIT: Final = 1 << 30
# Room for several requests of the default maximum size.
BUDGET_BYTES_MIN: Final = 16 << 20
# The rest is for the interpreter, the key index, the Raft log, child processes, and freed memory that malloc keeps.
LIMIT_PER_BUDGET: Final = 4
# cgroup v1 has no word for "no limit". It shows a number near 2**63, which depends on the page size.
UNLIMITED_BYTES: Final = 1 << 62


def default_budget_bytes(limit_bytes: int | None) -> int:
    if limit_bytes is None:
        return BUDGET_BYTES_WITHOUT_LIMIT
    return max(limit_bytes // LIMIT_PER_BUDGET, BUDGET_BYTES_MIN)


def find_memory_limit(process: Path = Path("/proc/self")) -> int | None:
    """Return the lowest limit of the group and its ancestors; None if none is visible."""
    groups = {}
    for controllers, path in re.findall(r"^\d+:([^:]*):(.*)", _read(process / "cgroup"), re.MULTILINE):
        for controller in controllers.split(","):
            groups[controller] = path
    mounts = _read(process / "mountinfo")
    limits = []
    if "memory" in groups:  # a controller of v1 is absent from v2
        for folder in _list_folders(groups["memory"], mounts, r"cgroup \S+ \S*\bmemory\b"):
            limits.append(_read(folder / "memory.limit_in_bytes"))
            # It includes the ancestors that a container cannot see.
            limits += re.findall(r"hierarchical_memory_limit (\d+)", _read(folder / "memory.stat"))
    elif "" in groups:
        for folder in _list_folders(groups[""], mounts, "cgroup2 "):
            limits.append(_read(folder / "memory.max"))
            # Above this one, the kernel throttles the process. It is systemd's MemoryHigh.
            limits.append(_read(folder / "memory.high"))
    return min((int(text) for text in limits if text.isdecimal() and int(text) < UNLIMITED_BYTES), default=None)


def find_machine_bytes(proc: Path = Path("/proc")) -> int | None:
    """Return the machine's memory and swap space; None if that is unknown."""
    return _read_size(proc / "meminfo", "MemTotal") + _read_size(proc / "meminfo", "SwapTotal") or None


def find_page_cache_bytes(proc: Path = Path("/proc")) -> int:
    """Estimate how much of its files this process can keep in memory; 0 if that is unknown."""
    available = _read_size(proc / "meminfo", "MemAvailable")
    limit = find_memory_limit(proc / "self")
    if limit is None:
        return available
    return min(available, max(0, limit - _read_size(proc / "self/status", "RssAnon")))


def _read_size(path: Path, field: str) -> int:
    found = re.search(rf"^{field}:\s*(\d+) kB", _read(path), re.MULTILINE)
    return 1024 * int(found[1]) if found else 0


def _list_folders(group: str, mounts: str, type_pattern: str) -> list[Path]:
    """Return the folders of a group and of its visible ancestors. A container mounts only a part of the tree."""
    path = PurePosixPath(group)
    folders = []
    for fields in re.findall(rf"^\S+ \S+ \S+ (\S+) (\S+) .* - {type_pattern}", mounts, re.MULTILINE):
        root, mount_point = map(_unescape, fields)
        if path.is_relative_to(root) and ".." not in path.parts:
            below = path.relative_to(root)
            folders += [Path(mount_point, each) for each in (below, *below.parents)]
    return folders


def _unescape(field: str) -> str:
    """mountinfo has octal escapes for spaces and backslashes. The names of systemd's groups contain backslashes."""
    return re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), field)


def _read(path: Path) -> str:
    try:
        return os.fsdecode(path.read_bytes()).strip()
    except OSError:
        return ""
