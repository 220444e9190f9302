"""Chooses where the range of each page ends.

A read with a limit still counts all keys up to the end of its range. Upstream visits each of them for that, and so does
our member at an old revision. Pages over one long range would therefore take quadratic time. So a range with many keys
is split, and its parts are read one after the other:

    at first            /pods/a | the rest of /pods/
    if that is large    /pods/b | /pods/c to /pods/e | /pods/f to /pods/h | ... | the rest of /pods/

The ends decide only what a read costs: every choice gives the same keys.
"""

from etcdkit.client.rpc.request import ZERO_BYTE, prefix_end


def shared_prefix(keys: list[bytes]) -> bytes:
    """Return the longest prefix of all keys. `os.path.commonprefix` is deprecated."""
    first, last = min(keys, default=b""), max(keys, default=b"")
    for length, (own, other) in enumerate(zip(first, last, strict=False)):
        if own != other:
            return first[:length]
    return first


def is_before(key: bytes, end: bytes) -> bool:
    """For both, ZERO_BYTE is the end of all keys."""
    return key != ZERO_BYTE and (end == ZERO_BYTE or key < end)


class RangeEnds:
    """The end of a prefix, and the ends of its parts that are not finished."""

    def __init__(self, prefix: bytes) -> None:
        self._prefix = prefix
        self._ends = [prefix_end(prefix)]  # Invariant: descending.
        self._is_rest = False  # a part before the current range is finished
        self._depth_step = 1  # by so many bytes the next split lengthens the prefix
        self._parts_joined = 1  # in the current range

    @property
    def current(self) -> bytes:
        return self._ends[-1]

    @property
    def is_split(self) -> bool:
        return len(self._ends) > 1

    def _cut(self, end: bytes) -> None:
        """End the current range here at the latest."""
        if is_before(end, self.current):
            self._ends.append(end)

    def split(self, page: list[bytes], parts_max: int) -> None:
        """Split the current range, which has too many keys, after the names of `page`."""
        last = page[-1]
        depths = range(len(self._prefix), len(last))
        depth = next((at for at in depths if is_before(prefix_end(last[: at + 1]), self.current)), None)
        if depth is None:
            return
        if self._is_rest:
            # Each empty part costs a request. The names in the page suggest which letters begin the next ones.
            used = {letter for key in page for letter in key[depth:]}
            letters = sorted((letter for letter in used if letter > last[depth]), reverse=True)
            for letter in letters[:: len(letters) // parts_max + 1]:
                self._cut(last[:depth] + bytes([letter]))
        # If all keys begin alike, one byte for each page would count them once for each of those bytes.
        deepest = min(depth + self._depth_step, len(shared_prefix(page)))
        for length in range(depth + 1, max(deepest, depth + 1) + 1):
            self._cut(prefix_end(last[:length]))
        self._is_rest = False
        self._depth_step *= 2

    def move_to(self, start: bytes, *, was_empty: bool) -> None:
        """Drop the parts that end at or before `start`. After an empty range, the next one has twice as many parts."""
        while self.is_split and not is_before(start, self.current):
            self._ends.pop()
            self._is_rest = True
            self._depth_step = 1
        self._parts_joined = 2 * self._parts_joined if was_empty else 1
        del self._ends[max(len(self._ends) - self._parts_joined + 1, 1) :]
