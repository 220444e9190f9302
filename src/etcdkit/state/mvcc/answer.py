"""The result of a request to the store: a revision, and the response's bytes without its header.

The header has the cluster, the member and the term, which the state machine does not know: the API adds it in front.

A response with large values is a list of pieces, among them the values as they are stored. To copy them would cost more
than to send them piece by piece, mostly because the system must provide fresh memory.
"""

from collections.abc import Generator
from typing import Final

# Work that yields between its slices.
type Steps[Result] = Generator[None, None, Result]
# A serialized response without its header: whole, or in pieces.
type Content = bytes | list[bytes]

# A larger message is not sent: gRPC's limit in etcd, math.MaxInt32.
ANSWER_BYTES_MAX: Final = (1 << 31) - 1
# Keys that one slice of a long transaction or deletion takes.
SLICE_KVS: Final = 1000
# Bytes that one slice reads or parses, in about a millisecond.
SLICE_BYTES: Final = 512 * 1024
# Pieces are joined if they have less than this in all, or if they are small: up to so many bytes on average.
JOINED_BYTES: Final = 4096
SMALL_PIECE_BYTES: Final = 512


class Answer:
    """One answer. `content` is the serialized response without field 1; `revision` goes into the header."""

    __slots__ = ("revision", "content")

    def __init__(self, revision: int, content: Content) -> None:
        self.revision = revision
        self.content = content

    @property
    def body(self) -> bytes:
        """The content in one piece."""
        return join(self.content)

    @property
    def size(self) -> int:
        """How many bytes the body has."""
        return size_of(self.content)

    def __repr__(self) -> str:
        return f"Answer(revision={self.revision}, body={self.body!r})"


def size_of(content: Content) -> int:
    if isinstance(content, bytes):
        return len(content)
    size = 0
    for piece in content:
        size += len(piece)
    return size


def pack(pieces: list[bytes]) -> Content:
    """Return the pieces joined if that is cheaper than to send them one by one, and takes at most a few slices."""
    size = size_of(pieces)
    is_small = size < JOINED_BYTES or size <= min(SMALL_PIECE_BYTES * len(pieces), 4 * SLICE_BYTES)
    return b"".join(pieces) if is_small else pieces


def concat(contents: list[Content]) -> Content:
    pieces: list[bytes] = []
    for content in contents:
        if isinstance(content, bytes):
            pieces.append(content)
        else:
            pieces += content
    return pack(pieces)


def join(content: Content) -> bytes:
    return content if isinstance(content, bytes) else b"".join(content)


def run_steps[Result](steps: Steps[Result]) -> Result:
    """Run a sliced job to its end at once, and return its result."""
    while True:
        try:
            next(steps)
        except StopIteration as stop:
            result: Result = stop.value
            return result
