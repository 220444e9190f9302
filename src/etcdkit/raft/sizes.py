"""Sizes of entries, and how many entries fit into a size limit.

Rules
  * `limit_size` always returns the first entry: a limit never stops progress.
  * The exact size is that of the encoded raftpb.Entry. On the hot path an upper bound is checked first, because summing
    payload lengths is ten times cheaper than measuring varints.
"""

from typing import Final

from etcdkit.pb.raft_values import Entry

# No size reaches it, and compiled code still keeps it in a machine word.
NO_LIMIT: Final = 1 << 60

# Entries are measured in pieces, so that taking one message's worth from a long log does not walk all of it.
_PIECE_ENTRIES: Final = 512

# Type 2, term 1 + 10, index 1 + 10, tag and length of data 1 + 5 (payloads stay below 4 GiB).
ENTRY_OVERHEAD_BYTES_MAX: Final = 30


def varint_size(value: int) -> int:
    """Return how many bytes `value` takes as a varint."""
    return (value.bit_length() + 6) // 7 or 1


def entry_size(entry: Entry) -> int:
    """Return the exact length of the encoded entry."""
    size = 2 + 1 + varint_size(entry.term) + 1 + varint_size(entry.index)
    if entry.data:
        size += 1 + varint_size(len(entry.data)) + len(entry.data)
    return size


def payload_size(entries: list[Entry]) -> int:
    """Return the bytes of data in `entries`: what flow control counts."""
    size = 0
    for entry in entries:  # compiled, this is faster than sum()
        size += len(entry.data)
    return size


def size_bound(entries: list[Entry]) -> int:
    """Return a number that the encoded entries do not exceed."""
    return payload_size(entries) + ENTRY_OVERHEAD_BYTES_MAX * len(entries)


def limit_size(entries: list[Entry], max_size: int) -> list[Entry]:
    """Return the longest prefix of `entries` within `max_size` bytes, at least one entry if there is one."""
    if len(entries) <= 1 or max_size >= NO_LIMIT or size_bound(entries) <= max_size:
        return entries
    size = entry_size(entries[0])
    for position in range(1, len(entries)):
        size += entry_size(entries[position])
        if size > max_size:
            return entries[:position]
    return entries


def take_within(entries: list[Entry], start: int, stop: int, max_size: int) -> list[Entry]:
    """Return the entries of entries[start:stop] that fit into `max_size` bytes, at least one."""
    if stop - start <= _PIECE_ENTRIES or max_size >= NO_LIMIT:
        return limit_size(entries[start:stop], max_size)
    taken: list[Entry] = []
    size = 0
    is_exact = False
    while start < stop and size <= max_size:
        piece = entries[start : min(start + _PIECE_ENTRIES, stop)]
        start += _PIECE_ENTRIES
        taken += piece
        if is_exact:
            size += sum([entry_size(entry) for entry in piece])
            continue
        size += size_bound(piece)
        if size > max_size:
            # Close to the limit the exact size matters.
            size = sum([entry_size(entry) for entry in taken])
            is_exact = True
    return limit_size(taken, max_size)
