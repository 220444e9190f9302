"""What is left of damaged logs: everything before and after the damage."""

from pathlib import Path

import pytest

from etcdkit.pb.raft_values import ConfState, Entry, HardState
from etcdkit.server.repair.log_remains import LogRemains, read_remains
from etcdkit.storage.wal import Wal, WalSnapshot

COUNT = 60


def write_log(folder: Path, *, segment_bytes: int = 1 << 20) -> list[Path]:
    """Write COUNT entries, one at a time; return the segments."""
    wal = Wal.create(str(folder), b"metadata", segment_bytes=segment_bytes)
    for index in range(1, COUNT + 1):
        wal.persist(wal.encode([Entry(1, index, data=b"%d" % index * 30)], HardState(1, 1, index)))
        if index == 10:
            wal.persist(wal.encode_snapshot(WalSnapshot(10, 1, ConfState([1]))))
    wal.close()
    return sorted(folder.glob("*.wal"))


def indexes(remains: LogRemains) -> list[int]:
    return [entry.index for entry in remains.entries]


def test_a_whole_log(tmp_path: Path) -> None:
    write_log(tmp_path / "wal", segment_bytes=2000)
    remains = read_remains(str(tmp_path / "wal"))
    assert indexes(remains) == list(range(1, COUNT + 1))
    assert (remains.metadata, remains.commit, remains.snapshots) == (b"metadata", COUNT, {(0, 0), (1, 10)})
    assert not remains.faults and not remains.is_end_damaged
    assert remains.reaches_from(10) == COUNT
    assert remains.entries_after(58) == remains.entries[-2:]
    assert read_remains(str(tmp_path / "nowhere")).entries == []


@pytest.mark.parametrize("content", [b"\0" * 300, b"\xff" * 300, b"x"], ids=["zeros", "ones", "a byte"])
def test_damage_in_the_middle_costs_only_what_it_hit(content: bytes, tmp_path: Path) -> None:
    [log] = write_log(tmp_path / "wal")
    data = log.read_bytes()
    position = data.index(b"30" * 30) + 5
    log.write_bytes(data[:position] + content + data[position + len(content) :])

    remains = read_remains(str(tmp_path / "wal"))
    lost = sorted(set(range(1, COUNT + 1)) - set(indexes(remains)))
    assert lost and lost[0] == 30 and len(lost) <= 4
    assert all(entry.data == b"%d" % entry.index * 30 for entry in remains.entries)
    assert "is corrupt at offset" in remains.faults[0] and not remains.is_end_damaged
    assert remains.reaches_from(0) == 29


def test_a_lost_segment_and_a_lost_end(tmp_path: Path) -> None:
    segments = write_log(tmp_path / "wal", segment_bytes=2000)
    segments[1].unlink()
    remains = read_remains(str(tmp_path / "wal"))
    assert remains.entries[0].index == 1 and remains.entries[-1].index == COUNT
    assert "segments are missing before" in remains.faults[0]
    segments[-1].write_bytes(b"\xff" * 1000)
    remains = read_remains(str(tmp_path / "wal"))
    assert remains.is_end_damaged


def test_an_entry_replaces_those_of_an_older_leader(tmp_path: Path) -> None:
    remains = LogRemains()
    wal = Wal.create(str(tmp_path / "wal"), b"")
    wal.persist(wal.encode([Entry(1, 1), Entry(1, 2), Entry(1, 3)], HardState(1, 1, 1)))
    wal.persist(wal.encode([Entry(2, 2)], HardState(2, 1, 1)))
    wal.close()
    remains = read_remains(str(tmp_path / "wal"))
    assert [(entry.term, entry.index) for entry in remains.entries] == [(1, 1), (2, 2)]


def flip(log: Path, *texts: bytes) -> None:
    data = bytearray(log.read_bytes())
    for text in texts:
        data[data.index(text) + 3] ^= 1
    log.write_bytes(data)


def test_each_damaged_record_is_left_out(tmp_path: Path) -> None:
    [log] = write_log(tmp_path / "wal")
    flip(log, b"20" * 30, b"21" * 30, b"40" * 30)
    remains = read_remains(str(tmp_path / "wal"))
    assert set(range(1, COUNT + 1)) - set(indexes(remains)) == {20, 21, 40}
    assert len(remains.faults) == 3 and not remains.unverified


def test_entries_that_a_lost_record_may_have_replaced_are_left_out(tmp_path: Path) -> None:
    wal = Wal.create(str(tmp_path / "wal"), b"", segment_bytes=1 << 16)
    wal.persist(wal.encode([Entry(1, 1), Entry(1, 2, data=b"never committed")], HardState(1, 1, 1)))
    wal.persist(wal.encode([Entry(2, 2, data=b"replacement")], HardState(2, 1, 2)))
    wal.persist(wal.encode([Entry(2, 3)], HardState(2, 1, 3)))
    wal.close()
    flip(next(tmp_path.glob("wal/*.wal")), b"replacement")
    assert indexes(read_remains(str(tmp_path / "wal"))) == [1, 3]


def test_a_snapshot_from_a_leader_replaces_what_was_not_committed(tmp_path: Path) -> None:
    wal = Wal.create(str(tmp_path / "wal"), b"", segment_bytes=1 << 16)
    wal.persist(wal.encode([Entry(1, index) for index in range(1, 6)], HardState(1, 1, 2)))
    wal.persist(wal.encode_snapshot(WalSnapshot(4, 2, ConfState([1]))))
    wal.close()
    assert indexes(read_remains(str(tmp_path / "wal"))) == [1, 2]


def test_a_file_that_ends_without_unused_space_ends_abruptly(tmp_path: Path) -> None:
    [log] = write_log(tmp_path / "wal")
    assert not read_remains(str(tmp_path / "wal")).is_end_abrupt
    data = log.read_bytes()
    for size in (len(data.rstrip(b"\0")) + 7 & ~7, data.index(b"50" * 30)):
        log.write_bytes(data[:size])
        remains = read_remains(str(tmp_path / "wal"))
        assert remains.is_end_abrupt and not remains.faults
