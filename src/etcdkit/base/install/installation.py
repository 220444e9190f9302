"""Keeps a running program with the files that it started from, and detects if an installer replaces them.

Late imports and child processes read whichever files are on disk then. An installation is identified by content: its
version module, and the installer's list of checksums. So the same wheel may be installed again, and a checkout edited.
"""

import os
import sys
import zlib
from functools import lru_cache
from pathlib import Path
from typing import Final

from etcdkit.base.version import RELEASE

RESTART_ADVICE: Final = f"the files of etcdkit {RELEASE} were replaced or removed while it ran: restart this member"


def resolve_links() -> None:
    """Make imports and child processes independent of a symbolic link to the environment, which an upgrade changes."""
    sys.path[:] = [os.path.realpath(entry) if os.path.exists(entry) else entry for entry in sys.path]
    for module in list(sys.modules.values()):
        if isinstance(folders := getattr(module, "__path__", None), list):
            folders[:] = map(os.path.realpath, folders)
    # The interpreter is a link out of its environment, and finds that only by its unresolved name.
    if Path(sys.executable).is_relative_to(sys.prefix):
        sys.executable = str(Path(sys.prefix).resolve() / Path(sys.executable).relative_to(sys.prefix))


def is_replaced() -> bool:
    """Raise OSError if the files cannot be read now."""
    return _read_checksums() != _CHECKSUMS_AT_START


def check_not_replaced() -> None:
    """Raise OSError unless the code on disk is the code that runs."""
    if is_replaced():
        raise OSError(RESTART_ADVICE)


def _read_checksums() -> list[int | None]:
    package = Path(sys.modules["etcdkit"].__path__[0])
    return [
        _find_checksum(package / "base/version.py", b""),
        # Its other lines depend on where the wheel was, and on the installer's options.
        _find_checksum(package.with_name(f"etcdkit-{RELEASE}.dist-info") / "RECORD", b"etcdkit/"),
    ]


def _find_checksum(file: Path, line_prefix: bytes) -> int | None:
    try:
        found = file.stat()
        return _sum_lines(file, line_prefix, (found.st_ino, found.st_size, found.st_ctime_ns))
    except FileNotFoundError, NotADirectoryError, PermissionError:
        return None


@lru_cache(maxsize=8)
def _sum_lines(file: Path, prefix: bytes, cache_key: tuple[int, ...]) -> int:
    lines = [line for line in file.read_bytes().splitlines() if line.startswith(prefix) and b".pyc," not in line]
    return zlib.crc32(b"\n".join(sorted(lines)))


_CHECKSUMS_AT_START: Final = _read_checksums()
