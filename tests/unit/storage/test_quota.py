"""File systems whose free space tells nothing: under a quota, or without a size. Neither can be set up by any user."""

import errno
import os

from etcdkit.base.disk.space import is_full, is_no_space
from etcdkit.base.host import system
from etcdkit.base.invariant import StorageError
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry
from etcdkit.storage.backend.full_disk import explain_failure
from etcdkit.storage.wal import Wal, WalSnapshot
from etcdkit.storage.wal.reader import read_contents


def exceed_quota(*arguments):
    raise OSError(errno.EDQUOT, os.strerror(errno.EDQUOT))


def test_a_size_of_zero_is_unknown_and_not_full(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "statvfs", lambda path: os.statvfs_result((4096, 4096, 0, 0, 0, 0, 0, 0, 0, 255)))
    assert not is_full(tmp_path)

    monkeypatch.setattr(os, "statvfs", lambda path: os.statvfs_result((4096, 4096, 1, 0, 0, 0, 0, 0, 0, 255)))
    assert is_full(tmp_path)


def test_a_short_write_of_lmdb_under_a_quota_is_no_space(tmp_path, monkeypatch):
    failure = StorageError("mdb_txn_commit: Input/output error")
    assert not is_no_space(explain_failure(failure, tmp_path))

    monkeypatch.setattr(system, "allocate", exceed_quota)
    assert is_no_space(explain_failure(failure, tmp_path))


def test_the_log_goes_on_if_a_quota_refuses_its_next_segment_in_advance(tmp_path, monkeypatch):
    wal = Wal.create(f"{tmp_path}/wal", b"", segment_bytes=8192)
    entries = [Entry(1, index, ENTRY_NORMAL, b"x" * 1000) for index in range(1, 11)]
    monkeypatch.setattr(system, "allocate", exceed_quota)
    for entry in entries[:7]:
        wal.persist(wal.encode([entry], None))
    assert len(os.listdir(wal.directory)) == 1

    monkeypatch.undo()
    wal.persist(wal.encode(entries[7:], None))
    wal.close()

    assert len(os.listdir(wal.directory)) == 2
    assert read_contents(wal.directory, WalSnapshot()).entries == entries
