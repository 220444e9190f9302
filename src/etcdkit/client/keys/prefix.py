"""Reads the keys below a prefix in pages, all at one revision.

etcd limits a response only by its number of keys. So the sizes in each page set the limit of the next one, and a page
that is refused for its size, or does not arrive in time, is read again in smaller ones.

No request tells the size of a value in advance, and a member builds a whole page before the client can refuse it. So
small values justify long pages only in their own folder: the next folder may have large ones.
"""

from __future__ import annotations

from typing import Final

from etcdkit.base.errors import DEADLINE_EXCEEDED, Compacted, EtcdError
from etcdkit.client.keys.ranges import RangeEnds, is_before, shared_prefix
from etcdkit.client.keys.reader import Item, KeyReader, is_too_large
from etcdkit.client.rpc.request import ZERO_BYTE, prefix_end, range_request
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

PAGE_BYTES: Final = 2 * 1024 * 1024
PAGE_BYTES_MIN: Final = 32 * 1024  # on a slow link
PAGE_KEYS_FIRST: Final = 2
PAGE_KEYS_MAX: Final = 256
# Where the sizes are unknown. So many values of the largest default size, 1.5 MiB, fit a memory budget of 128 MiB.
PAGE_KEYS_UNKNOWN: Final = 64
# A folder with fewer keys gains nothing from a long page, which must end with the folder.
LONG_FOLDER_KEYS_MIN: Final = 2 * PAGE_KEYS_UNKNOWN
# To count so many keys costs a member about as much as to read a page.
RANGE_KEYS_MAX: Final = 2048
# A range of that size is split into at most so many parts. Keys are spread unevenly, so some of them are empty.
PARTS_PER_RANGE: Final = 4


class PrefixReader(KeyReader[Item]):
    """The position in a prefix, and the size of the next page."""

    keys_only = False

    def __init__(self, prefix: bytes, *, revision: int = 0, start: bytes = b"") -> None:
        self.revision = revision
        self.start = start or prefix or ZERO_BYTE
        self._ends = RangeEnds(prefix)
        self._limit = PAGE_KEYS_FIRST
        self._page_bytes = PAGE_BYTES

    def request(self) -> rpc.RangeRequest:
        return range_request(
            self.start,
            range_end=self._ends.current,
            limit=self._limit,
            revision=self.revision,
            keys_only=self.keys_only,
        )

    def recover(self, error: EtcdError) -> None:
        if error.text == Compacted.text and self.done:
            raise Compacted(f"revision {self.revision} was compacted while it was read: the result is incomplete")
        is_late = error.code == DEADLINE_EXCEEDED and self.done > 0
        if self._limit == 1 or not (is_late or is_too_large(error)):
            raise error
        if is_late:
            self._page_bytes = max(self._page_bytes // 4, PAGE_BYTES_MIN)
        self._limit = 1

    def _advance(self, answer: rpc.RangeResponse, names: list[bytes], following: bytes, wanted: int) -> None:
        """After a page with these `names`, go on at `following`, with a page of `wanted` keys if they fit.

        ZERO_BYTE is the end of all keys.
        """
        self.revision = self.revision or answer.header.revision
        self._note_progress(answer)
        if answer.kvs:
            fitting = self._page_bytes * len(answer.kvs) // answer.ByteSize()
            # A page that the end of its range has cut short is no reason for smaller ones.
            self._limit = max(1, min(fitting, wanted if answer.more else self._limit, PAGE_KEYS_MAX))
        self.start = following
        if not answer.more and (not answer.kvs or is_before(following, self._ends.current)):
            self.start = self._ends.current
        if answer.more and answer.count > RANGE_KEYS_MAX:
            self._ends.split(names, PARTS_PER_RANGE * answer.count // RANGE_KEYS_MAX)
        self._ends.move_to(self.start)
        self.is_done = not is_before(self.start, self._ends.current)

    def _note_progress(self, answer: rpc.RangeResponse) -> None:
        self.total = self.total or answer.count
        if not self._ends.is_split:
            self.done = self.total - answer.count  # with the keys that were skipped
        self.done += len(answer.kvs)


class ValueReader(PrefixReader[kv_pb2.KeyValue]):
    """All keys with their values."""

    _folder = b""  # the innermost one with all keys of the last page
    _folder_keys = 0  # of the pages in a row that had this folder
    _seems_long = False  # it follows a long folder, and its first page was full and had no subfolder

    def take(self, answer: rpc.RangeResponse) -> list[kv_pb2.KeyValue]:
        pairs = list(answer.kvs)
        keys = [pair.key for pair in pairs]
        if answer.more:
            self._note_folder(keys)
        self._folder_keys += sum(key.startswith(self._folder) for key in keys)
        wanted = PAGE_KEYS_MAX if self._seems_long and len(keys) >= PAGE_KEYS_UNKNOWN else 2 * len(keys)
        self._advance(answer, keys, keys[-1] + ZERO_BYTE if keys else self.start, wanted)
        self._limit_to_folder()
        return pairs

    def _note_folder(self, keys: list[bytes]) -> None:
        shared = shared_prefix(keys)
        folder = shared[: shared.rfind(b"/") + 1]
        if folder != self._folder:
            is_flat = not any(b"/" in key[len(folder) :] for key in keys)
            self._seems_long = is_flat and len(keys) >= PAGE_KEYS_UNKNOWN and self._folder_keys >= LONG_FOLDER_KEYS_MIN
            self._folder, self._folder_keys = folder, 0

    def _limit_to_folder(self) -> None:
        if not self.start.startswith(self._folder):
            self._limit = min(self._limit, PAGE_KEYS_UNKNOWN)
        elif not self._seems_long:
            self._limit = min(self._limit, max(self._folder_keys // 2, PAGE_KEYS_UNKNOWN))
        if self._limit > PAGE_KEYS_UNKNOWN:
            self._ends.cut(prefix_end(self._folder))
