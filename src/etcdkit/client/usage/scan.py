"""Reads the sizes of all keys in some ranges from a cluster, at one revision. It works with any etcd from 3.4 on.

etcd has no request for sizes, so the values are read, page by page. A read with a limit still counts all keys up to the
end of its range, so pages over one long range would take quadratic time. Therefore a window of names is read first, at
the newest revision, and divides the range into short ones. Keys that come or go meanwhile lie in one of these, too.

Pages and windows shrink where values are large: Go's etcd loads the values even if only names are asked for.
"""

from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from etcdkit.base.errors import OUT_OF_RANGE, Compacted, EtcdError
from etcdkit.client.core.attempts import LIMITED_SECONDS_MAX
from etcdkit.client.rpc.patience import wait_admitted
from etcdkit.client.rpc.request import ZERO_BYTE, prefix_end, range_request
from etcdkit.client.usage.tally import UsageRow, UsageTally
from etcdkit.pb import rpc_pb2 as rpc

type Read = Callable[[rpc.RangeRequest], Awaitable[rpc.RangeResponse]]
type KeyRange = tuple[bytes, bytes]  # start and end; the end ZERO_BYTE means: no end

ALL_KEYS: Final[Sequence[KeyRange]] = ((ZERO_BYTE, ZERO_BYTE),)
PAGE_KEYS_FIRST: Final = 4
PAGE_KEYS_MAX: Final = 128
PAGE_BYTES: Final = 1024 * 1024
WINDOW_PAGES: Final = 64
# What a store may need for its present keys alone: records and half-empty pages, and its own tables.
OVERHEAD_FACTOR: Final = 3
KEY_OVERHEAD_BYTES: Final = 64
STORE_OVERHEAD_BYTES: Final = 1024 * 1024


def is_filled_by_history(total: UsageRow, in_use_bytes: int) -> bool:
    """Return whether a store is much larger than all its present keys, whose sum is `total`, can explain."""
    return in_use_bytes > OVERHEAD_FACTOR * (total.size_bytes + total.keys * KEY_OVERHEAD_BYTES) + STORE_OVERHEAD_BYTES


class UsageScan:
    """One pass over the keys of a tally. `total` is known after the first read."""

    def __init__(self, read: Read, tally: UsageTally) -> None:
        self._send = read
        self._tally = tally
        self._page_keys = PAGE_KEYS_FIRST
        self.revision = 0
        self.done = 0
        self.total = 0

    async def run(self, within: Sequence[KeyRange] = ALL_KEYS) -> AsyncGenerator[None]:
        """Fill the tally with its keys that lie in one of the sorted ranges; yield after each page. Raise EtcdError."""
        ranges = _cut(within, self._tally.prefix)
        try:
            for start, end in ranges:
                answer = await self._read(range_request(start, range_end=end, revision=self.revision, count_only=True))
                self.revision = self.revision or answer.header.revision
                self.total += answer.count
            for start, end in ranges:
                while start:
                    borders, following = await self._read_window(start, end)
                    for border in borders:
                        while start:
                            start = await self._read_page(start, border)
                            yield
                        start = border
                    start = following
        except EtcdError as error:
            if error.text != Compacted.text:
                raise
            text = f"revision {self.revision} was compacted while it was read: try again, or with a longer prefix"
            raise EtcdError(text, OUT_OF_RANGE) from error

    async def _read(self, request: rpc.RangeRequest) -> rpc.RangeResponse:
        return await wait_admitted(partial(self._send, request), LIMITED_SECONDS_MAX)

    async def _read_window(self, start: bytes, end: bytes) -> tuple[list[bytes], bytes]:
        """Return the ends of the next short ranges, and the start of the next window; empty if there is none."""
        size = self._page_keys
        names = await self._read(range_request(start, range_end=end, limit=WINDOW_PAGES * size, keys_only=True))
        borders = [pair.key for pair in names.kvs[size::size]]
        following = _find_following(names, end)
        return [*borders, following or end], following

    async def _read_page(self, start: bytes, end: bytes) -> bytes:
        """Count the first keys of a range; return where the others begin, or nothing."""
        page = await self._read(range_request(start, range_end=end, limit=self._page_keys, revision=self.revision))
        page_bytes = 0
        for pair in page.kvs:
            size = len(pair.key) + len(pair.value)
            self._tally.add(pair.key, size)
            page_bytes += size
        if page.kvs:
            self.done += len(page.kvs)
            fitting = max(1, PAGE_BYTES * len(page.kvs) // page_bytes)
            self._page_keys = min(fitting, 2 * self._page_keys, PAGE_KEYS_MAX)
        return _find_following(page, end)


def _find_following(answer: rpc.RangeResponse, end: bytes) -> bytes:
    """Return the start of what a limited read has left of its range; empty if nothing is left."""
    following = answer.kvs[-1].key + ZERO_BYTE if answer.more and answer.kvs else b""
    return b"" if following == end else following


def _cut(ranges: Sequence[KeyRange], prefix: bytes) -> list[KeyRange]:
    """Return the parts of sorted ranges that lie below a prefix, without overlaps."""
    parts: list[KeyRange] = []
    start, limit = prefix or ZERO_BYTE, prefix_end(prefix)
    for low, high in ranges:
        first = max(start, low)
        end = min((each for each in (limit, high) if each != ZERO_BYTE), default=ZERO_BYTE)
        if end == ZERO_BYTE:
            return [*parts, (first, end)]
        if first < end:
            parts.append((first, end))
            start = end
    return parts
