"""Raises the process's limit of open files, as Go's runtime does: each connection needs one."""

import contextlib
import resource


def raise_open_files_limit() -> None:
    """Raise the soft limit, usually 1,024, to the hard one. If the system refuses, it stays."""
    with contextlib.suppress(OSError, ValueError):
        _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
