"""Helpers for files that must be private, or must survive a crash."""

import os
import sys
from collections.abc import Iterable
from contextlib import suppress

from etcdkit.base.host import system


class NotUtf8Error(OSError):
    """A text file has another encoding. It is an OSError, because callers treat it like a file that cannot be read."""

    def __init__(self, path: object = "the file") -> None:
        super().__init__(f"{path} is not in UTF-8; save it as UTF-8")


def open_private(path: str, flags: int) -> int:
    """An `opener` for `open`: only the owner may read a file that it creates."""
    return os.open(path, flags, 0o600)


def sync_directory(path: str | os.PathLike[str]) -> None:
    """fsync a directory, which makes the names in it durable. Raise OSError."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        system.fsync(descriptor)
    finally:
        os.close(descriptor)


def replace_file(path: str | os.PathLike[str], content: bytes | Iterable[bytes], mode: int | None = None) -> None:
    """Replace a file so that a reader or a crash finds either the old content or the new one. Raise OSError.

    Without `mode`, the file is private.
    """
    temporary = os.fspath(path) + ".tmp"
    try:
        with open(temporary, "wb", opener=open_private) as file:
            file.writelines([content] if isinstance(content, bytes) else content)
            file.flush()
            system.fsync(file.fileno())
        if mode is not None:
            os.chmod(temporary, mode)
        os.replace(temporary, path)
    except OSError:
        # A leftover would take room on a full disk, and a new WAL needs an empty folder.
        with suppress(OSError):
            os.unlink(temporary)
        raise


def write_atomically(path: str | os.PathLike[str], content: bytes | Iterable[bytes]) -> None:
    """Replace a private file, and make the new content durable. Raise OSError."""
    replace_file(path, content)
    sync_directory(os.path.dirname(path) or ".")


def sync_name(path: str | os.PathLike[str]) -> None:
    """Make the name of a new file durable, also in a folder that this user may write but not list. Raise OSError."""
    if sys.platform == "win32":
        # Windows cannot open a folder, and syncs only files that are open for writing. NTFS has a journal: see below.
        with open(path, "r+b") as file:
            system.fsync(file.fileno())
        return
    try:
        sync_directory(os.path.dirname(path) or ".")
    except PermissionError:
        # Such a folder cannot be opened. A journaling file system commits the name with the file's own metadata.
        descriptor = os.open(path, os.O_RDONLY)
        try:
            system.fsync(descriptor)
        finally:
            os.close(descriptor)
