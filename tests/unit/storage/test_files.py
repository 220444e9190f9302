import os
import subprocess
import sys
from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.storage import files

LOCK_AND_WAIT = """
import fcntl, os, struct, sys
fd = os.open(sys.argv[1], os.O_RDWR)
if sys.argv[2] == "flock":
    fcntl.flock(fd, fcntl.LOCK_EX)
else:
    fcntl.fcntl(fd, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0))
print("locked", flush=True)
sys.stdin.read()
"""


@pytest.mark.parametrize("kind", ["flock", "ofd"])
def test_a_file_locked_in_either_way_by_another_process_is_refused(tmp_path: Path, kind: str) -> None:
    path = tmp_path / "file"
    path.touch()
    command = [sys.executable, "-c", LOCK_AND_WAIT, str(path), kind]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None and holder.stdout.readline() == b"locked\n"
        with pytest.raises(StorageError, match="locked by another process"):
            files.open_locked(str(path), os.O_RDWR)
        holder.communicate(b"")
    os.close(files.open_locked(str(path), os.O_RDWR))


def test_a_second_open_in_the_same_process_is_refused(tmp_path: Path) -> None:
    path = str(tmp_path / "file")
    fd = files.open_locked(path, os.O_RDWR | os.O_CREAT)
    with pytest.raises(StorageError, match="locked"):
        files.open_locked(path, os.O_RDWR)
    os.close(fd)
    os.close(files.open_locked(path, os.O_RDWR))


def test_a_full_disk_is_an_error() -> None:
    fd = os.open("/dev/full", os.O_WRONLY)
    try:
        with pytest.raises(OSError, match="No space left"):
            files.write_whole(fd, b"data", 0)
    finally:
        os.close(fd)


def test_preallocated_bytes_are_zeros_on_disk(tmp_path: Path) -> None:
    fd = os.open(tmp_path / "file", os.O_RDWR | os.O_CREAT)
    files.preallocate(fd, 1 << 20)
    assert os.fstat(fd).st_blocks * 512 >= 1 << 20
    assert os.pread(fd, 2 << 20, 0) == bytes(1 << 20)
    os.close(fd)


def test_an_atomic_write_leaves_one_private_file(tmp_path: Path) -> None:
    path = tmp_path / "file"
    files.write_atomically(str(path), b"one")
    files.write_atomically(str(path), b"two")
    assert [entry.name for entry in tmp_path.iterdir()] == ["file"]
    assert path.read_bytes() == b"two"
    assert path.stat().st_mode & 0o777 == 0o600


def test_a_failed_atomic_write_is_an_error_and_leaves_the_old_file(tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_bytes(b"old")
    (tmp_path / "file.tmp").mkdir()
    with pytest.raises(StorageError, match="cannot write"):
        files.write_atomically(str(path), b"new")
    assert path.read_bytes() == b"old"


def test_a_short_atomic_write_replaces_nothing_and_leaves_nothing(tmp_path):
    path = tmp_path / "file"
    path.write_bytes(b"old")
    program = (
        "import resource, sys; from etcdkit.base.disk.files import write_atomically; "
        "resource.setrlimit(resource.RLIMIT_FSIZE, (10, 10)); write_atomically(sys.argv[1], bytes(20))"
    )
    done = subprocess.run([sys.executable, "-B", "-c", program, path], capture_output=True, text=True)
    assert "File too large" in done.stderr
    assert {entry.name: entry.read_bytes() for entry in tmp_path.iterdir()} == {"file": b"old"}


def test_purging_removes_the_oldest_and_stops_at_a_locked_one(tmp_path: Path) -> None:
    for number in range(6):
        (tmp_path / f"{number}.wal").touch()
    (tmp_path / "0.tmp").touch()
    fd = files.open_locked(str(tmp_path / "2.wal"), os.O_RDWR)
    assert files.purge_files(str(tmp_path), ".wal", 1) == ["0.wal", "1.wal"]
    os.close(fd)
    assert files.purge_files(str(tmp_path), ".wal", 3) == ["2.wal"]
    assert files.purge_files(str(tmp_path), ".wal", 3) == []
    assert (tmp_path / "0.tmp").exists()


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells whether a file is open elsewhere")
def test_a_purged_file_is_freed_in_steps_after_its_name_is_gone_for_good(tmp_path, monkeypatch):
    (tmp_path / "0.wal").write_bytes(bytes(3 * files.FREED_BYTES_MAX + 1))
    steps, truncate = [], os.ftruncate

    def note_truncation(fd, size):
        steps.append(size)
        truncate(fd, size)

    monkeypatch.setattr(os, "ftruncate", note_truncation)
    monkeypatch.setattr(files.base_files, "sync_directory", lambda path: steps.append(os.listdir(path)))

    assert files.purge_files(str(tmp_path), ".wal", 0) == ["0.wal"]
    assert steps == [[], 2 * files.FREED_BYTES_MAX + 1, files.FREED_BYTES_MAX + 1, 1]


def test_a_purged_file_stays_whole_for_its_readers_and_its_other_names(tmp_path):
    content = os.urandom(2 * files.FREED_BYTES_MAX)
    for name in ("0.wal", "1.wal", "target"):
        (tmp_path / name).write_bytes(content)
    (tmp_path / "backup").hardlink_to(tmp_path / "1.wal")
    (tmp_path / "2.wal").symlink_to(tmp_path / "target")

    with (tmp_path / "0.wal").open("rb") as reader:
        assert files.purge_files(str(tmp_path), ".wal", 0) == ["0.wal", "1.wal", "2.wal"]

        assert reader.read() == content
    assert (tmp_path / "backup").read_bytes() == (tmp_path / "target").read_bytes() == content


@pytest.mark.needs("namespaces")
def test_a_purged_file_stays_whole_for_a_reader_below_an_overlay(tmp_path):
    for name in ("lower", "upper", "work", "merged"):
        (tmp_path / name).mkdir()
    content = os.urandom(2 * files.FREED_BYTES_MAX)
    (tmp_path / "upper/0.wal").write_bytes(content)
    mount = "mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay merged || exit 77"
    purge = "from etcdkit.storage import files; assert files.purge_files('merged', '.wal', 0) == ['0.wal']"
    command = ["unshare", "--map-root-user", "--mount", "sh", "-c", f'{mount}; "$0" -c "$1"', sys.executable, purge]

    with (tmp_path / "upper/0.wal").open("rb") as reader:
        code = subprocess.run(command, cwd=tmp_path, check=False).returncode
        if code == 77:
            pytest.skip("this machine cannot mount an overlay here")

        assert (code, len(reader.read())) == (0, len(content))


def test_to_begin_to_write_may_be_impossible_but_does_not_fail_in_silence(tmp_path: Path) -> None:
    reading, writing = os.pipe()
    try:
        files.start_writing(writing, 0, 1)  # the system says that this is nothing to begin with
    finally:
        os.close(reading)
        os.close(writing)
    with pytest.raises(OSError, match="Bad file descriptor"):
        files.start_writing(writing, 0, 1)
