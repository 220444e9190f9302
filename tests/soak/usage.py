"""What a member uses each time that its store has shrunk. A leak makes the last sample larger than the earlier ones."""

import re
from contextlib import suppress
from pathlib import Path

MB = 1_000_000
# Differences that are no leak: the log in memory, connections of the moment, and WAL files up to --max-wals.
SLACK = {"memory MB": 100, "open files": 15, "WAL MB": 5 * 64, "other files MB": 50}


def measure(member):
    process = Path(f"/proc/{member.running.pid}")
    wal_bytes = _count_bytes(member.data_dir / "member/wal")
    return {
        "memory MB": int(re.search(r"RssAnon:\s*(\d+)", (process / "status").read_text())[1]) * 1024 // MB,
        "open files": len(list((process / "fd").iterdir())),
        "WAL MB": wal_bytes // MB,
        "other files MB": (_count_bytes(member.data_dir) - wal_bytes) // MB,
    }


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
