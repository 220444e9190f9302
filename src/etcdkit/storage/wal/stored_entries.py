"""A sequence of entries whose data stays in the WAL's files until an entry is used.

Memory holds 41 bytes for each entry, however large it is. Each use reads the data again, and verifies it. Slices and
selections read nothing. A file stays open while any sequence has one of its entries.

So a member that runs within a memory limit also starts within it. Each use costs a system call on the event loop. A
memory map would avoid that, but a bad sector would then kill the process, also during a recovery.
"""

import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple, overload

import google_crc32c

from etcdkit.base.invariant import LogRefused
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Entry
from etcdkit.storage.wal.file_bytes import Readable

# Type, term and index of an entry; then the end offset, size and checksum of its data.
_ROW: Final = struct.Struct("<BQQQII")


class EntryId(NamedTuple):
    term: int
    raft_index: int


class StoredEntries(Sequence[Entry]):
    """Reading an entry raises StorageError if its file has failed or changed."""

    def __init__(self, entries: Iterable[Entry] = ()) -> None:
        """The data of `entries` stays in memory."""
        self._rows = bytearray()
        self._sources: list[Readable] = []  # Invariant: one for each row.
        for entry in entries:
            self.add(entry, entry.data, len(entry.data))

    def add(self, entry: Entry, source: Readable, end: int) -> None:
        """Append an entry whose data ends at the offset `end` of `source`."""
        data = entry.data
        self._rows += _ROW.pack(entry.type, entry.term, entry.index, end, len(data), google_crc32c.value(data))
        self._sources.append(source)

    def extend(self, other: StoredEntries) -> None:
        self._rows += other._rows
        self._sources += other._sources

    def truncate(self, count: int) -> None:
        """Keep only the first `count` entries."""
        del self._rows[count * _ROW.size :]
        del self._sources[count:]

    def __len__(self) -> int:
        return len(self._sources)

    @overload
    def __getitem__(self, at: int) -> Entry: ...

    @overload
    def __getitem__(self, at: slice) -> StoredEntries: ...

    def __getitem__(self, at: int | slice) -> Entry | StoredEntries:
        if isinstance(at, int):
            return _read(self._sources[at], _ROW.unpack_from(self._rows, at * _ROW.size))
        start, end, step = at.indices(len(self))
        assert step == 1
        part = StoredEntries()
        part._rows = self._rows[start * _ROW.size : end * _ROW.size]
        part._sources = self._sources[start:end]
        return part

    def __iter__(self) -> Iterator[Entry]:
        return map(_read, self._sources, _ROW.iter_unpack(self._rows), strict=True)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Sequence) or len(self) != len(other):
            return False
        return all(mine == theirs for mine, theirs in zip(self, other, strict=True))

    __hash__ = None  # type: ignore[assignment]

    def last_id(self) -> EntryId:
        """Return the term and index of the last entry; zeros if there is none."""
        _, term, index, *_ = _ROW.unpack_from(self._rows, -_ROW.size) if self else (0, 0, 0)
        return EntryId(term, index)

    def indexes(self) -> Iterator[int]:
        return (index for _, _, index, *_ in _ROW.iter_unpack(self._rows))

    def select(self, is_index_wanted: Callable[[int], bool]) -> StoredEntries:
        selected = StoredEntries()
        for position, index in enumerate(self.indexes()):
            if is_index_wanted(index):
                selected._rows += self._rows[position * _ROW.size : (position + 1) * _ROW.size]
                selected._sources.append(self._sources[position])
        return selected

    def conf_changes(self) -> list[Entry]:
        """Return the changes of members, without reading the other entries."""
        types = self._rows[:: _ROW.size]
        return [self[position] for position, entry_type in enumerate(types) if entry_type == ENTRY_CONF_CHANGE]


def _read(source: Readable, row: tuple[int, ...]) -> Entry:
    entry_type, term, index, end, size, crc = row
    data = source[end - size : end]
    if google_crc32c.value(data) != crc:
        raise LogRefused(f"wal: {source!s} is corrupt at offset {end - size}: entry {index} changed after it was read")
    return Entry(term, index, entry_type, data)
