"""Reloads TLS files, for members and clients: a value is made from them, and made again when one of them changes.

Rules
  * If a file is missing, half written or not usable, the last good value stays in use, with one warning per change.
  * The key pair is one value, and the CA file another: a broken key does not keep a removed CA trusted.
  * A context in use is never changed: a CA could not be removed from it, and old sessions would resume. New values lead
    to a new context.
  * Threads share a value without a lock, which a fork could leave taken. At worst, two of them make the same value.
"""

import os
from collections.abc import Callable, Sequence

type FileState = tuple[int, int, int, int]


class TlsFilesError(Exception):
    """The files are missing or not usable."""


def file_state(path: str) -> FileState:
    """Return values that change when the file changes, or a link on its path. Raise OSError."""
    status = os.stat(path)
    return status.st_mtime_ns, status.st_ctime_ns, status.st_size, status.st_ino


def find_file_state(path: str) -> FileState | None:
    try:
        return file_state(path) if path else None
    except OSError:
        return None


class FromFiles[ValueT]:
    """`warn` gets the error of `make`, once for each change."""

    def __init__(self, paths: Sequence[str], make: Callable[[], ValueT], warn: Callable[[Exception], None]) -> None:
        self._paths = paths
        self._make = make
        self._warn = warn
        self._last: tuple[list[FileState | None], ValueT | None] = ([], None)
        self._warned: list[FileState | None] = []

    @property
    def value(self) -> ValueT | None:
        return self._last[1]

    @property
    def is_current(self) -> bool:
        """Whether the value was made from the files as they are now."""
        return self._last[0] == [find_file_state(path) for path in self._paths]

    def get(self) -> ValueT:
        """Raise the error of `make` if there has never been a value."""
        # Taken before the files are read, so that a change meanwhile is noticed the next time.
        states = [find_file_state(path) for path in self._paths]
        last_states, value = self._last
        if value is not None and states == last_states:
            return value
        try:
            value = self._make()
            self._warned = []
        except (TlsFilesError, OSError) as error:
            if value is None:
                raise
            if states != self._warned:
                self._warned = states
                self._warn(error)
            return value  # "Too many open files" passes without a change, so the next call tries again.
        self._last = states, value
        return value
