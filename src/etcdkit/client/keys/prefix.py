"""Reads the keys below a prefix in pages, all at one revision.

etcd limits a response only by its number of keys. So the sizes in each page set the limit of the next one, and a page
that is refused for its size, or does not arrive in time, is read again in smaller ones.

No request tells the size of a value in advance, so large values after small ones make one page too large. Our member
gives that page up at the size that `method.KV_PAGE` names. Upstream builds all of it before the client can refuse it.
"""

from typing import Final

from etcdkit.base.errors import DEADLINE_EXCEEDED, Compacted, EtcdError
from etcdkit.client.keys.ranges import RangeEnds, is_before
from etcdkit.client.keys.reader import KeyReader, is_too_large
from etcdkit.client.rpc.request import ZERO_BYTE, range_request
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

PAGE_BYTES: Final = 2 * 1024 * 1024
PAGE_BYTES_MIN: Final = 32 * 1024  # on a slow link
PAGE_KEYS_FIRST: Final = 2
# Where large values follow small ones, an upstream member loads so many of them for one response.
PAGE_KEYS_MAX: Final = 256
# To count so many keys costs a member about as much as to read a page.
RANGE_KEYS_MAX: Final = 4096
# A range of that size is split into at most so many parts. Keys are spread unevenly, so some of them are empty.
PARTS_PER_RANGE: Final = 6


class PrefixReader[Item](KeyReader[Item]):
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
        self._ends.move_to(self.start, was_empty=not answer.kvs)
        self.is_done = not is_before(self.start, self._ends.current)

    def _note_progress(self, answer: rpc.RangeResponse) -> None:
        self.total = self.total or answer.count
        if not self._ends.is_split:
            self.done = self.total - answer.count  # with the keys that were skipped
        self.done += len(answer.kvs)


class ValueReader(PrefixReader[kv_pb2.KeyValue]):
    """All keys with their values."""

    def take(self, answer: rpc.RangeResponse) -> list[kv_pb2.KeyValue]:
        pairs = list(answer.kvs)
        keys = [pair.key for pair in pairs]
        self._advance(answer, keys, keys[-1] + ZERO_BYTE if keys else self.start, 2 * len(keys))
        return pairs
