"""Which processors can work on a member's files."""

import sys


def find_processor_fault(program: str) -> str:
    """Return why `program` cannot run on this processor; nothing if it can."""
    reason = f"{program} does not run on big-endian processors: it reads the files of its store as little-endian"
    return "" if sys.byteorder == "little" else reason
