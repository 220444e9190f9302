"""Reads the keys below a prefix in pages, all at one revision.

etcd limits a response only by its number of keys. So the sizes in each page set the limit of the next one, and a page
that is refused for its size, or does not arrive in time, is read again in smaller ones.

A read with a limit still counts all keys up to the end of its range, so pages over one long range would take quadratic
time. While a range has many keys, the reader therefore first finishes a prefix that is one byte longer:

    /pods/  >  /pods/a  >  /pods/ab  >  the rest of /pods/a  >  /pods/ac  > ... >  the rest of /pods/
"""

from __future__ import annotations

from typing import Final

from etcdkit.base.errors import DEADLINE_EXCEEDED, Compacted, EtcdError
from etcdkit.client.keys.reader import Item, KeyReader, is_too_large
from etcdkit.client.rpc.request import ZERO_BYTE, prefix_end, range_request
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

PAGE_BYTES: Final = 2 * 1024 * 1024
PAGE_BYTES_MIN: Final = 32 * 1024  # on a slow link
PAGE_KEYS_FIRST: Final = 2
# Where large values follow small ones, a member loads so many of them for one response.
PAGE_KEYS_MAX: Final = 256
# To count so many keys costs a member about as much as to read a page.
RANGE_KEYS_MAX: Final = 4096


class PrefixReader(KeyReader[Item]):
    """The position in a prefix, and the size of the next page."""

    keys_only = False

    def __init__(self, prefix: bytes, *, revision: int = 0, start: bytes = b"") -> None:
        self.revision = revision
        self.start = start or prefix or ZERO_BYTE
        self._prefix = prefix
        self._narrowed = prefix  # Invariant: it begins with `_prefix`.
        self._limit = PAGE_KEYS_FIRST
        self._page_bytes = PAGE_BYTES

    def request(self) -> rpc.RangeRequest:
        end = prefix_end(self._narrowed)
        return range_request(
            self.start, range_end=end, limit=self._limit, revision=self.revision, keys_only=self.keys_only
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

    def _advance(self, answer: rpc.RangeResponse, following: bytes, used: int) -> None:
        """Go on at `following`, after a page of which `used` keys were needed. ZERO_BYTE is the end of all keys."""
        self.revision = self.revision or answer.header.revision
        self._note_progress(answer)
        if answer.kvs:
            fitting = self._page_bytes * len(answer.kvs) // answer.ByteSize()
            # A page that the end of its range has cut short is no reason for smaller ones.
            wanted = 2 * used if answer.more else self._limit
            self._limit = max(1, min(fitting, wanted, PAGE_KEYS_MAX))
        if answer.more and answer.count > RANGE_KEYS_MAX and answer.kvs[-1].key.startswith(self._narrowed):
            self._narrowed = answer.kvs[-1].key[: len(self._narrowed) + 1]
        self.start = following
        if not answer.more and not (answer.kvs and self._has_left_range()):
            self.start = prefix_end(self._narrowed)
        while self._has_left_range() and self._narrowed != self._prefix:
            self._narrowed = self._narrowed[:-1]
        self.is_done = self._has_left_range()

    def _has_left_range(self) -> bool:
        return self.start == ZERO_BYTE or ZERO_BYTE != prefix_end(self._narrowed) <= self.start

    def _note_progress(self, answer: rpc.RangeResponse) -> None:
        self.total = self.total or answer.count
        if self._narrowed == self._prefix:
            self.done = self.total - answer.count  # with the keys that were skipped
        self.done += len(answer.kvs)


class ValueReader(PrefixReader[kv_pb2.KeyValue]):
    """All keys with their values."""

    def take(self, answer: rpc.RangeResponse) -> list[kv_pb2.KeyValue]:
        pairs = list(answer.kvs)
        self._advance(answer, pairs[-1].key + ZERO_BYTE if pairs else self.start, len(pairs))
        return pairs
