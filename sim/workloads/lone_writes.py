"""Chooses the writes of a lone store. Each run has one shape, which reaches the shipped limits for it."""

import random
from enum import StrEnum
from typing import Final

from sim.workloads.key_workload import KeyWorkload
from sim.workloads.requests import ALL_KEYS, Delete, Put, Txn
from sim.workloads.values import make_large

# Several leaves of the index.
MANY_KEYS: Final = 2600
# Around the sizes at which their length needs another byte, or another encoder.
LONG_KEY_BYTES: Final = (127, 128, 255, 256, 300)
LARGE_VALUE_BYTES: Final = (20_000, 600_000, 1_100_000, 1_100_000)

type Write = Put | Delete | Txn


class Shape(StrEnum):
    MANY_KEYS = "many keys"
    MANY_REVISIONS = "many revisions"
    LARGE_VALUES = "large values"
    LONG_WAITS = "long waits"


def name_key(number: int) -> bytes:
    """Return one of the many keys."""
    key = b"m%04d" % number
    return key if number % 31 else key.ljust(LONG_KEY_BYTES[number % len(LONG_KEY_BYTES)], b"-")


def choose_span(rng: random.Random) -> tuple[bytes, bytes]:
    first = rng.randrange(MANY_KEYS)
    return name_key(first), name_key(first + rng.choice((3, 100, 700, 1500)))


def choose_batch(shape: Shape, number: int, rng: random.Random, usual: KeyWorkload, keys: int) -> list[Write]:
    """Return the writes of one turn; `number` turns came before."""
    dice = rng.random()
    if shape is Shape.MANY_KEYS and (number < 2 or dice < 0.1):
        numbers = range(number, MANY_KEYS, 2) if number < 2 else rng.sample(range(MANY_KEYS), 80)
        return [Txn((), tuple([Put(name_key(at), b"v%d" % rng.randrange(50)) for at in numbers]), ())]
    if shape is Shape.MANY_KEYS and dice < 0.35:
        return [Delete(*choose_span(rng), prev_kv=dice < 0.15)]
    if shape is Shape.MANY_REVISIONS and number % 8 == 2:
        return [Put(usual.choose_key(), b"v%d" % at) for at in range(450)]
    if shape is Shape.LARGE_VALUES and number % 8 == 2:
        values = [make_large(b"v%d" % number, rng.choice(LARGE_VALUE_BYTES)) for _ in range(keys)]
        puts = [Put(b"k%d" % at, value) for at, value in enumerate(values)]
        return [Txn((), tuple(puts), ())] if dice < 0.35 else [*puts]
    if shape is Shape.LARGE_VALUES and number % 8 == 3 and dice < 0.7:
        return [Delete(ALL_KEYS, ALL_KEYS)]
    return [usual.choose_write() for _ in range(rng.choice((1, 1, 4)))]
