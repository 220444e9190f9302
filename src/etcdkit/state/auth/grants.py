"""The permissions of one user: those of all their roles, merged into two lists of separate ranges (read, write).

    granted   [a, c)  [b, f)  [f, g)  m         wanted   [a, g): yes      [a, h): no      m: yes
    merged    [a,                 g)  [m, m\\0)

A single key is the range up to its successor; an end of b"\\0" means no end. If the end of a wanted range is before its
start, the range is empty, and needs permission for its start key only.

Upstream: server/auth/range_perm_cache.go.
"""

from bisect import bisect_right
from collections.abc import Iterable
from typing import Final

from etcdkit.pb import auth_pb2

ROOT: Final = b"root"
READ: Final = auth_pb2.Permission.READ
WRITE: Final = auth_pb2.Permission.WRITE
READ_WRITE: Final = auth_pb2.Permission.READWRITE
NO_END: Final = b"\0"


class Ranges:
    """A set of keys. Invariant: `_starts` is sorted, and each range ends before the next begins."""

    __slots__ = ("_starts", "_ends")

    def __init__(self, permissions: Iterable[auth_pb2.Permission]) -> None:
        self._starts: list[bytes] = []
        self._ends: list[bytes | None] = []
        for start, end in sorted((known.key, known.range_end or known.key + b"\0") for known in permissions):
            if start and (end == NO_END or start < end):  # 3.5.1 accepted empty ranges; they allow nothing
                self._add(start, None if end == NO_END else end)

    def _add(self, start: bytes, end: bytes | None) -> None:
        """Add a range that does not begin before any other."""
        if self._ends and ((last := self._ends[-1]) is None or start <= last):
            if last is not None and (end is None or end > last):
                self._ends[-1] = end
            return
        self._starts.append(start)
        self._ends.append(end)

    def cover(self, key: bytes, range_end: bytes) -> bool:
        place = bisect_right(self._starts, key) - 1
        if place < 0:
            return False
        end = self._ends[place]
        if end is None:
            return True
        if key >= end or range_end == NO_END:
            return False
        return not range_end or range_end <= end  # a single key below the end: its successor is not above it

    def end_after(self, key: bytes) -> bytes | None:
        """Return the end of the range that covers `key`, which must exist; None if it has no end."""
        return self._ends[bisect_right(self._starts, key) - 1]


class Grants:
    """The permissions of one user."""

    __slots__ = ("roles", "is_root", "readable", "writable")

    def __init__(self, *, roles: Iterable[bytes], permissions: Iterable[auth_pb2.Permission]) -> None:
        self.roles = frozenset(roles)
        self.is_root = ROOT in self.roles
        known = list(permissions)
        # A permission of an unknown type can be stored, but allows nothing.
        self.readable = Ranges(permission for permission in known if permission.permType in (READ, READ_WRITE))
        self.writable = Ranges(permission for permission in known if permission.permType in (WRITE, READ_WRITE))

    def allow_read(self, key: bytes, range_end: bytes) -> bool:
        return self.is_root or self.readable.cover(key, range_end)

    def allow_write(self, key: bytes, range_end: bytes) -> bool:
        return self.is_root or self.writable.cover(key, range_end)
