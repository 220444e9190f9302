"""Reader of a bbolt file that no process writes: a snapshot, or the `db` of a stopped etcd.

Damage raises BoltError (trees.py). The reader takes a shared lock: a running etcd holds an exclusive one, and its file
must not be read.
"""

import fcntl
import os
from collections.abc import Iterator
from pathlib import Path
from types import TracebackType

from etcdkit.storage.bolt.pages import (
    BUCKET_ELEMENT,
    BUCKET_HEADER,
    PAGE_BYTES_DEFAULT,
    PAGE_BYTES_MIN,
    BoltError,
    Meta,
    NotBolt,
    decode_meta,
)
from etcdkit.storage.bolt.trees import Trees, read_at, read_element_flags

type Item = tuple[bytes, bytes]


class BoltReader:
    """An open bbolt file; a context manager."""

    def __init__(self, path: Path | str | os.PathLike[str]) -> None:
        self._path = os.fspath(path)
        try:
            self._descriptor = os.open(self._path, os.O_RDONLY | os.O_CLOEXEC)
        except OSError as error:
            raise BoltError(f"cannot read {self._path}: {error}") from error
        try:
            self._lock()
            self._size = os.fstat(self._descriptor).st_size
            self.meta = self._find_meta()
            self._trees = Trees(self._path, self._descriptor, self.meta)
            self._roots = self._read_roots()
        except BaseException:
            os.close(self._descriptor)
            raise

    @property
    def page_bytes(self) -> int:
        return self.meta.page_bytes

    def bucket_names(self) -> list[bytes]:
        """Return the names of all buckets, sorted."""
        return list(self._roots)

    def get(self, bucket: bytes, key: bytes) -> bytes | None:
        """Return one value. It reads the bucket from the beginning, so use it for small buckets only."""
        for items in self.iterate(bucket):
            for name, value in items:
                if name == key:
                    return value
        return None

    def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
        """Yield the items of a bucket in order, in lists; nothing if the bucket does not exist."""
        value = self._roots.get(bucket)
        if value is not None:
            yield from self._trees.iterate(BUCKET_HEADER.unpack_from(value)[0], value)

    def find_last(self, bucket: bytes) -> Item | None:
        """Return the last item of a bucket."""
        if value := self._roots.get(bucket):
            for number, page in self._trees.leaves(BUCKET_HEADER.unpack_from(value)[0], value, is_backward=True):
                if items := self._trees.read_items(number, page):
                    return items[-1]
        return None

    def size_bytes(self) -> int:
        """Return the size of the database according to its meta page."""
        return self.meta.high_water * self.meta.page_bytes

    def used_bytes(self) -> int:
        """Return the part of that size that the two metas and the trees use; the rest is free pages."""
        pages = 2 + self._trees.count_pages(self.meta.root_page)
        for value in self._roots.values():
            pages += self._trees.count_pages(BUCKET_HEADER.unpack_from(value)[0])
        return pages * self.meta.page_bytes

    def close(self) -> None:
        """Close the file."""
        os.close(self._descriptor)

    def __enter__(self) -> BoltReader:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _lock(self) -> None:
        try:
            fcntl.flock(self._descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise BoltError(f"{self._path} is in use by another process") from error

    def _find_meta(self) -> Meta:
        """Return the newer of the valid meta pages."""
        found: list[Meta] = []
        first = decode_meta(read_at(self._path, self._descriptor, 0, PAGE_BYTES_MIN))
        if first is not None:
            found.append(first)
            sizes = [first.page_bytes]
        else:
            # The first meta page is damaged. The second one is at offset page size, which is unknown: try those of
            # real machines. A smaller one would find the cover of our store (backend/bolt_cover.py).
            sizes = [PAGE_BYTES_DEFAULT << shift for shift in range(5)]
        for size in sizes:
            second = decode_meta(read_at(self._path, self._descriptor, size, PAGE_BYTES_MIN))
            if second is not None and second.page_bytes == size:
                found.append(second)
                break
        if not found:
            raise NotBolt(f"{self._path} is not a bbolt file: it has no valid meta page")
        meta = max(found, key=lambda candidate: candidate.transaction)
        if meta.high_water * meta.page_bytes > self._size:
            raise BoltError(
                f"{self._path} is cut off: it has {self._size} bytes and needs {meta.high_water * meta.page_bytes}"
            )
        return meta

    def _read_roots(self) -> dict[bytes, bytes]:
        """Return bucket name -> bucket value."""
        roots: dict[bytes, bytes] = {}
        previous: bytes | None = None
        for number, page in self._trees.leaves(self.meta.root_page, b""):
            items = self._trees.read_items(number, page, has_buckets=True)
            if items:
                previous = self._trees.check_order(number, items, previous)
            for index, (name, value) in enumerate(items):
                if read_element_flags(page, index) != BUCKET_ELEMENT or len(value) < BUCKET_HEADER.size:
                    raise self._trees.error_at(number, f"the root holds something that is not a bucket: {name!r}")
                roots[name] = value
        return roots
