import errno
import os
import random
from pathlib import Path

import pytest

from etcdkit.base.host import system
from etcdkit.base.invariant import StorageError
from etcdkit.storage.wal import Wal, WalSnapshot, read_contents
from etcdkit.storage.wal.file_bytes import FileBytes, has_only_zeros


def refuse(*arguments):
    raise OSError(errno.EINVAL, "Invalid argument")


@pytest.fixture(params=["holes", "refused", "ignored", "no advice", "not Linux"])
def any_system(request, monkeypatch):
    match request.param:
        case "refused":
            monkeypatch.setattr(os, "lseek", refuse)
        case "ignored":
            monkeypatch.setattr(os, "lseek", lambda fd, position, how: 0)
        case "no advice":
            monkeypatch.setattr(os, "posix_fadvise", refuse, raising=False)
        case "not Linux":
            monkeypatch.setattr(system, "IS_LINUX", False)
    monkeypatch.delattr(os, "SEEK_DATA", raising=False)
    monkeypatch.delattr(os, "SEEK_HOLE", raising=False)


@pytest.mark.parametrize("seed", range(6))
def test_a_byte_between_holes_is_found_whether_or_not_it_is_synced(tmp_path: Path, any_system, seed: int) -> None:
    rng = random.Random(seed)
    size = rng.randrange(300_000, 900_000)
    last = rng.choice([size - 1, size - 2, rng.randrange(size), rng.randrange(size) & ~4095])
    with open(tmp_path / "segment", "wb", buffering=0) as file:
        (system.allocate if seed % 2 else os.ftruncate)(file.fileno(), size)
        os.pwrite(file.fileno(), bytes(5000), rng.randrange(size - 5000))
        os.pwrite(file.fileno(), b"\1", last)
        if seed % 3 == 0:
            os.fsync(file.fileno())
    data = FileBytes(file.name)
    for start in (0, rng.randrange(size), last, last + 1, size - 1, size, size + 8):
        assert has_only_zeros(data, start) == (start > last), start


def test_a_file_that_became_shorter_does_not_count_as_zeros(tmp_path: Path, any_system) -> None:
    path = tmp_path / "segment"
    path.write_bytes(b"\1" * 100_000)
    data = FileBytes(str(path))
    os.truncate(path, 100)
    with pytest.raises(StorageError, match="became shorter"):
        has_only_zeros(data, 50_000)


def test_preallocated_space_is_not_read(tmp_path: Path, monkeypatch) -> None:
    Wal.create(str(tmp_path / "wal"), b"meta").close()
    with next((tmp_path / "wal").glob("*.wal")).open("rb") as file:
        if not system.IS_LINUX or os.lseek(file.fileno(), 0, 4) > 1_000_000:  # SEEK_HOLE
            pytest.skip("this file system does not tell where holes are")
        os.pread(file.fileno(), 2_000_000, 0)  # as a backup of the files would
    pieces, pread = [], os.pread
    monkeypatch.setattr(os, "pread", lambda *arguments: pieces.append(pread(*arguments)) or pieces[-1])

    assert read_contents(str(tmp_path / "wal"), WalSnapshot()).metadata == b"meta"
    assert 0 < sum(map(len, pieces)) < 1_000_000
