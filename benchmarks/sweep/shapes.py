"""Draws sizes, keys and values from a seed. All sides of a row get the same ones."""

import random
import string
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

Pair = tuple[bytes, bytes]

# The prefix of the keys in a filled store.
STORED: Final = b"/data/"
# With the characters of JSON, which a printer must escape.
VALUE_LETTERS: Final = string.ascii_letters + string.digits + ' {}":,'
TEXT_BYTES: Final = 1 << 16


@dataclass(frozen=True, slots=True, kw_only=True)
class Shape:
    seed: int
    scale: float  # of the sizes in the table
    folders: int
    name_bytes: int
    value_bytes: int  # the mean; single values have half as many to half as many again
    txn_puts: int  # while a store is filled

    def __str__(self) -> str:
        return (
            f"seed {self.seed}: sizes x {self.scale:.2f}, {self.folders} folders, names of {self.name_bytes} bytes, "
            f"values of about {self.value_bytes}, written {self.txn_puts} at a time"
        )

    def pairs(self, count: int, prefix: bytes = STORED) -> Sequence[Pair]:
        """Return distinct keys with their values, in random order."""
        return _with_prefix(self, count, prefix)

    def text(self, size: int) -> bytes:
        return (_draw_text(self.seed) * (size // TEXT_BYTES + 1))[:size]


def draw_shape(seed: int) -> Shape:
    chance = random.Random(seed)
    return Shape(
        seed=seed,
        scale=chance.uniform(0.8, 1.25),
        folders=chance.randint(5, 40),
        name_bytes=chance.randint(12, 48),
        value_bytes=chance.randint(40, 400),
        txn_puts=chance.randint(40, 120),
    )


def prefix_end(prefix: bytes) -> bytes:
    return prefix[:-1] + bytes([prefix[-1] + 1])


@lru_cache(maxsize=1)
def _draw_text(seed: int) -> bytes:
    return "".join(random.Random(seed).choices(VALUE_LETTERS, k=TEXT_BYTES)).encode()


@lru_cache(maxsize=8)
def _with_prefix(shape: Shape, count: int, prefix: bytes) -> list[Pair]:
    return [(prefix + name, value) for name, value in _draw_pairs(shape, count)]


@lru_cache(maxsize=8)
def _draw_pairs(shape: Shape, count: int) -> list[Pair]:
    chance, text = random.Random(shape.seed), _draw_text(shape.seed)
    pairs = []
    for number in chance.sample(range(1 << 40), count):
        name = (b"%010x" % number).ljust(shape.name_bytes, b"n")
        size = chance.randint(shape.value_bytes // 2, shape.value_bytes * 3 // 2)
        start = chance.randrange(TEXT_BYTES - size)
        pairs.append((b"f%02d/%s" % (number % shape.folders, name), text[start : start + size]))
    return pairs
