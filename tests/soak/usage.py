"""What a member uses each time that its store has shrunk. A leak makes the last sample larger than the earlier ones."""

import re
import statistics
from contextlib import suppress
from pathlib import Path

MB = 1_000_000
# Differences that are no leak: the log in memory, connections of the moment, and WAL files up to --max-wals.
SLACK = {"memory MB": 100, "open files": 15, "WAL MB": 5 * 64, "other files MB": 50}


def measure(member):
    process = Path(f"/proc/{member.running.pid}")
    wal_bytes = _count_bytes(member.data_dir / "member/wal")
    return {
        "memory MB": _read_memory_mb(member),
        "open files": len(list((process / "fd").iterdir())),
        "WAL MB": wal_bytes // MB,
        "other files MB": (_count_bytes(member.data_dir) - wal_bytes) // MB,
    }


def _read_memory_mb(member):
    found = re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{member.running.pid}/status").read_text())
    if not found:
        raise ProcessLookupError(f"{member.name} has exited")
    return int(found[1]) * 1024 // MB


def _count_bytes(directory):
    total = 0
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError):
            total += path.stat().st_size
    return total


def find_growth(earlier, last):
    """Return the names of what has not levelled off. Later samples do not count: a slow leak raises them, too."""
    earlier = earlier[:2]
    return [name for name, slack in SLACK.items() if last[name] > max(each[name] for each in earlier) + slack]


class MemoryProbe:
    """One sample depends on how much of the log is in memory. Only the range of a whole wave shows a trend."""

    def __init__(self, member):
        self._member = member
        self._samples = []

    def sample(self):
        with suppress(FileNotFoundError, ProcessLookupError):  # it is being restarted
            self._samples.append(_read_memory_mb(self._member))

    def end_wave(self):
        samples, self._samples = self._samples, []
        return f"lowest {min(samples)}, median {statistics.median_low(samples)}, highest {max(samples)} MB"
