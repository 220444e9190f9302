"""A log is read in pieces, and its entries stay on disk until they are used."""

import os
import random
import tracemalloc

import pytest

from etcdkit.base.invariant import LogRefused, StorageError
from etcdkit.pb.raft_values import Entry, HardState
from etcdkit.raft.errors import LogError
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.repair.log_remains import read_remains
from etcdkit.storage.wal import Wal, WalSnapshot, read_contents, valid_snapshot_entries
from etcdkit.storage.wal.file_bytes import PIECE_BYTES, FileBytes
from etcdkit.storage.wal.record import ENTRY
from etcdkit.storage.wal.segment import Segment
from etcdkit.storage.wal.stored_entries import StoredEntries


def write_log(folder, sizes, segment_bytes=8 << 20):
    rng = random.Random(1)
    entries = [Entry(1, index, data=rng.randbytes(size)) for index, size in enumerate(sizes, 1)]
    wal = Wal.create(str(folder), b"id", segment_bytes=segment_bytes, unsafe_no_fsync=True)
    for entry in entries:
        wal.persist(wal.encode([entry], HardState(1, 1, entry.index)))
    wal.close()
    return entries


def read_entries(folder):
    return read_contents(str(folder), WalSnapshot()).entries


def overwrite(folder, old, new):
    path = min(folder.glob("*.wal"))
    path.write_bytes(path.read_bytes().replace(old, new))


def test_no_reader_holds_a_segment_or_the_entries(tmp_path):
    entries = write_log(tmp_path, [0, 1, 200, 20_000, *range(PIECE_BYTES - 80, PIECE_BYTES + 8)])
    tracemalloc.start()
    try:
        assert valid_snapshot_entries(str(tmp_path)) == [WalSnapshot()]
        assert read_entries(tmp_path) == entries
        assert read_remains(str(tmp_path)).run_after(0) == entries
        assert tracemalloc.get_traced_memory()[1] < 3 << 20
    finally:
        tracemalloc.stop()


def test_records_are_found_many_pieces_after_damage(tmp_path):
    entries = write_log(tmp_path, [100, 3 * PIECE_BYTES, 100])
    with min(tmp_path.glob("*.wal")).open("r+b") as file:
        file.seek(file.read().index(entries[1].data) - 24)
        file.write(b"\xff" * 24)

    assert read_remains(str(tmp_path)).entries == [entries[0], entries[2]]


def test_an_entry_is_verified_at_each_use(tmp_path):
    written, stored = write_log(tmp_path, [100, 100]), read_entries(tmp_path)
    overwrite(tmp_path, written[1].data, bytes(100))
    assert stored[0] == written[0]
    with pytest.raises(LogRefused, match="entry 2 changed"):
        stored[1]

    os.truncate(min(tmp_path.glob("*.wal")), 0)
    with pytest.raises(StorageError, match="became shorter"):
        stored[0]


def test_a_purged_segment_stays_open_only_while_its_entries_are_kept(tmp_path):
    written, stored = write_log(tmp_path, [5000] * 3, segment_bytes=4096), read_entries(tmp_path)
    first_fd = stored._sources[0]._fd
    min(tmp_path.glob("*.wal")).unlink()
    assert stored == written

    stored = stored[1:]

    with pytest.raises(OSError, match="Bad file descriptor"):
        os.fstat(first_fd)


def test_a_write_just_after_the_reader_found_the_end_is_no_damage(tmp_path):
    wal = Wal.create(str(tmp_path), b"id", segment_bytes=4096)
    unwritten = [Entry(1, 1, data=b"late")]

    class Overtaken(FileBytes):
        def list_written_ranges(self, start):
            if unwritten:  # the check for zeros begins
                wal.persist(wal.encode([unwritten.pop()], None))
            return super().list_written_ranges(start)

    segment = Segment(Overtaken(str(min(tmp_path.glob("*.wal")))), "live", chain_crc=0, is_last=True)
    assert list(segment.records())[-1][0] == ENTRY
    wal.close()


@pytest.mark.parametrize("recovered_count", range(7))
def test_raft_sees_no_difference_between_recovered_and_appended_entries(recovered_count):
    def outcome(method, *arguments):
        try:
            return method(*arguments)
        except LogError as error:
            return type(error)

    def describe(log):
        ranges = [(lo, hi, size) for hi in range(8) for lo in range(hi) for size in (0, 35, 36, 1000)]
        terms = [outcome(log.term, index) for index in range(8)]
        return log.first_index(), log.last_index(), terms, [outcome(log.entries, *each) for each in ranges]

    entries = [Entry(index, index, data=bytes(10)) for index in range(1, 7)]
    plain, recovered = MemoryStorage(), MemoryStorage()
    plain.append(entries)
    recovered.recover(StoredEntries(entries[:recovered_count]))
    recovered.append(entries[recovered_count:])
    for index in (1, 3, 6):
        assert describe(recovered) == describe(plain)
        plain.compact(index)
        recovered.compact(index)
    assert describe(recovered) == describe(plain)
