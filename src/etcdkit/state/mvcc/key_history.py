"""The revisions of one key, packed into bytes so that the garbage collector does not traverse them.

A history is one of
  bytes        the revision of the only put: the key was created by it and never changed again
  bytearray    created u64 | offset i64 | record | record | ...   (all big-endian)

A record is 17 bytes: main u64, `_` for a put or `t` for a tombstone, sub u64. A put's record is its key in the bucket
`key`. `created` is the main revision that began the newest generation. offset + number of records is the version of the
newest put: the offset corrects for records that compaction removed, and for earlier generations.

Rules
  * Records ascend. A tombstone never follows a tombstone. The first record is a tombstone only if compaction at exactly
    its revision left it (3.5.16 and newer keep that one, so that a watcher still gets the deletion).
  * Memory for a million keys: 64 bytes each if they were put once, 112 with two revisions. If they were lists, the
    collector would need 165 ms to traverse them.

Upstream: mvcc/key_index.go (generations are implied here: each tombstone ends one).
"""

from struct import Struct
from typing import TYPE_CHECKING, Final

from etcdkit.base.invariant import InvariantError

if TYPE_CHECKING:
    from mypy_extensions import i64, u64

type History = bytes | bytearray

HEAD_BYTES: Final = 16
RECORD_BYTES: Final = 17
PUT: Final = 0x5F
TOMBSTONE: Final = 0x74
# The position of the last record's kind, counted from the end.
LAST_KIND: Final = -9

_HEAD: Final = Struct(">Qq")
_NO_OFFSET: Final = bytes(8)
_RECORD: Final = Struct(">QBQ")
_MAIN: Final = Struct(">Q")
pack_head: Final = _HEAD.pack
pack_head_into: Final = _HEAD.pack_into
unpack_head: Final = _HEAD.unpack_from
pack_record: Final = _RECORD.pack
_unpack_record: Final = Struct(f"{RECORD_BYTES}s").unpack_from

assert RECORD_BYTES == _RECORD.size and HEAD_BYTES == _HEAD.size


def bound_after(main: int) -> bytes:
    """Return a bound for searches: exactly the records with a main revision <= `main` sort below it."""
    return _MAIN.pack(main + 1)


def main_of(record: bytes) -> int:
    """Return the main revision of a record, or of a key of the bucket `key`."""
    # Compiled, this is four times as fast as `struct`, which makes a tuple and a long integer.
    main: u64 = 0
    for at in range(8):
        byte: u64 = record[at]
        main = main << 8 | byte
    return int(main)


def _main_at(history: History, position: i64) -> int:
    return main_of(record_at(history, position))


def record_at(history: History, position: int) -> bytes:
    """Return a record of a history. A slice would first be another bytearray."""
    record: bytes = _unpack_record(history, position)[0]
    return record


def begin(record: bytes, created: int, version: int) -> History:
    """Return a history that starts with one put. Earlier records of the key may have been compacted."""
    if version == 1 and created == main_of(record):
        return record
    return bytearray(pack_head(created, version - 1)) + record


def begin_deleted(record: bytes) -> History:
    """Return the history of a key that has only a tombstone left."""
    return bytearray(pack_head(0, 0)) + record


def widen(history: bytes, record: bytes) -> bytearray:
    """Return the history of a single put with a second record, as a bytearray, which can grow."""
    return bytearray(b"%b%b%b%b" % (history[:8], _NO_OFFSET, history, record))


def extend(history: History, record: bytes, created: int, version: int) -> History:
    """Add a put whose creation revision and version are known; return the history."""
    if type(history) is bytes:
        grown = widen(history, record)
    else:
        assert type(history) is bytearray
        grown = history
        grown += record
    pack_head_into(grown, 0, created, version - (len(grown) - HEAD_BYTES) // RECORD_BYTES)
    return grown


def is_deleted(history: History) -> bool:
    """Return whether the key does not exist now."""
    return type(history) is bytearray and history[LAST_KIND] == TOMBSTONE


def created_and_version(history: History) -> tuple[int, int]:
    """Return the creation revision and the version of a key that exists now."""
    if type(history) is bytes:
        return main_of(history), 1
    head: tuple[int, int] = unpack_head(history)
    created, offset = head
    return created, offset + (len(history) - HEAD_BYTES) // RECORD_BYTES


def describe_newest(history: History) -> tuple[int, int, int]:
    """Return the creation revision, the modification revision and the version of a key that exists now."""
    created, version = created_and_version(history)
    modified = created if version == 1 else _main_at(history, len(history) - RECORD_BYTES)
    return created, modified, version


def find_before(history: History, bound: bytes) -> bytes | None:
    """Return the put in force below `bound` (see bound_after); None if the key did not exist then."""
    if type(history) is bytes:
        return history if history < bound else None
    position = _last_before(history, bound)
    if position < 0 or history[position + 8] == TOMBSTONE:
        return None
    return record_at(history, position)


def records_of(history: History) -> list[bytes]:
    """Return all records, oldest first."""
    if type(history) is bytes:
        return [history]
    return [record_at(history, at) for at in range(HEAD_BYTES, len(history), RECORD_BYTES)]


def compact(history: History, bound: bytes, main: int, limit: int) -> tuple[History | None, list[bytes]]:
    """Compact at `main` (bound = bound_after(main)); return the rest of the history, or None, and the removed records.

    Of the records up to `main` only the one in force stays; a tombstone only if its revision is exactly `main`. At most
    `limit` records are removed, the oldest first; if it is that many, the caller must call again. `history` is cut in
    place.
    """
    if type(history) is bytes:
        return history, []
    assert type(history) is bytearray
    position = _last_before(history, bound)
    if position < 0:
        return history, []
    if history[position + 8] == TOMBSTONE and _main_at(history, position) < main:
        position += RECORD_BYTES
    if position == HEAD_BYTES:
        return _shrink(history), []
    position = min(position, HEAD_BYTES + limit * RECORD_BYTES)
    dropped = [record_at(history, at) for at in range(HEAD_BYTES, position, RECORD_BYTES)]
    if position == len(history):
        return None, dropped
    created, offset = unpack_head(history)
    # To cut a bytearray at the front costs nothing, however long it is. The head overwrites what is left of the last
    # removed record.
    del history[: position - HEAD_BYTES]
    pack_head_into(history, 0, created, offset + len(dropped))
    return _shrink(history), dropped


def disk_key(record: bytes) -> bytes:
    """Return the key of a record in the bucket `key`: for a tombstone, the mark is at the end."""
    if record[8] == TOMBSTONE:
        return b"%b_%bt" % (record[:8], record[9:])
    return record


def check_history(history: History) -> None:
    """Raise InvariantError if the rules above do not hold."""
    records = records_of(history)
    for earlier, later in zip(records, records[1:], strict=False):
        if (earlier[:8], earlier[9:]) >= (later[:8], later[9:]):
            raise InvariantError(f"history out of order: {earlier!r} then {later!r}")
        if earlier[8] == TOMBSTONE and later[8] == TOMBSTONE:
            raise InvariantError(f"two tombstones in a row: {earlier!r} then {later!r}")
    if not records:
        raise InvariantError("a history without records")


def _shrink(history: bytes | bytearray) -> History:
    """Return the history as bytes if it is a single put again."""
    if len(history) != HEAD_BYTES + RECORD_BYTES or history[LAST_KIND] == TOMBSTONE:
        return history
    created, version = created_and_version(history)
    record = record_at(history, HEAD_BYTES)
    return record if version == 1 and created == main_of(record) else history


def _last_before(history: bytes | bytearray, bound: bytes) -> int:
    """Return the position of the newest record below `bound`; -1 if there is none."""
    low, high = 0, (len(history) - HEAD_BYTES) // RECORD_BYTES
    while low < high:
        middle = (low + high) // 2
        if record_at(history, HEAD_BYTES + middle * RECORD_BYTES) < bound:
            low = middle + 1
        else:
            high = middle
    return HEAD_BYTES + (low - 1) * RECORD_BYTES if low else -1
