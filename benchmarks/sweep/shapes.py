"""Draws sizes, keys and values from a seed. All sides of a row get the same ones."""

import random
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from benchmarks.values import draw_value

Pair = tuple[bytes, bytes]

# The prefix of the keys in a filled store.
STORED: Final = b"/data/"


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

    def value(self, size: int) -> bytes:
        return draw_value(random.Random(self.seed), size)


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


@lru_cache(maxsize=8)
def _with_prefix(shape: Shape, count: int, prefix: bytes) -> list[Pair]:
    return [(prefix + name, value) for name, value in _draw_pairs(shape, count)]


@lru_cache(maxsize=8)
def _draw_pairs(shape: Shape, count: int) -> list[Pair]:
    chance = random.Random(shape.seed)
    pairs = []
    for number in chance.sample(range(1 << 40), count):
        name = (b"%010x-%s" % (number, chance.randbytes(shape.name_bytes).hex().encode()))[: shape.name_bytes]
        size = chance.randint(shape.value_bytes // 2, shape.value_bytes * 3 // 2)
        pairs.append((b"f%02d/%s" % (number % shape.folders, name), draw_value(chance, size)))
    return pairs
