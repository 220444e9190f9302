"""Random corruption of a store's file."""

import os

from tests.e2e.damage import SECTOR_BYTES

FIRST = int(os.environ.get("ETCDKIT_DAMAGE_FIRST", "0"))

PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


def pick_page(rng, content):
    start = rng.randrange(len(content) // PAGE_BYTES) * PAGE_BYTES
    return slice(start, start + PAGE_BYTES)


def flip_bit(rng, content, copies):
    """Half of them hit the beginning of a page, where LMDB has its flags and offsets."""
    content[pick_page(rng, content).start + rng.randrange(rng.choice([40, PAGE_BYTES]))] ^= 1 << rng.randrange(8)


def overwrite_sector(rng, content, copies):
    start = rng.randrange(len(content) // SECTOR_BYTES) * SECTOR_BYTES
    content[start : start + SECTOR_BYTES] = rng.choice([bytes, bytes, rng.randbytes])(SECTOR_BYTES)


def swap_pages(rng, content, copies):
    one, other = pick_page(rng, content), pick_page(rng, content)
    content[one], content[other] = content[other], content[one]


def shorten(rng, content, copies):
    del content[rng.randrange(len(content) + 1) :]


def damage_file(path, damage, rng, copies):
    """Write only the pages that change: a running member may commit meanwhile."""
    original = path.read_bytes()
    content = bytearray(original)
    for _ in range(rng.choice([1, 1, 3])):
        damage(rng, content, copies)
    with path.open("r+b") as file:
        for at in range(0, len(content), PAGE_BYTES):
            if content[at : at + PAGE_BYTES] != original[at : at + PAGE_BYTES]:
                os.pwrite(file.fileno(), content[at : at + PAGE_BYTES], at)
        if len(content) < len(original):
            file.truncate(len(content))
