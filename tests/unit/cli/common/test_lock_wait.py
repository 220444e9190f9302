"""Waiting for a database that another process has open."""

import fcntl
from pathlib import Path

import pytest

from etcdkit.cli.common.lock_wait import wait_unlocked


def test_a_free_file_is_no_wait(tmp_path: Path) -> None:
    path = tmp_path / "db"
    path.touch()
    wait_unlocked(str(path), on_wait=lambda: pytest.fail("nothing holds it"))
    with pytest.raises(FileNotFoundError):
        wait_unlocked(str(tmp_path / "missing"), on_wait=lambda: None)


@pytest.mark.slow
def test_a_long_wait_is_told_and_ends_with_the_lock(tmp_path: Path) -> None:
    path = tmp_path / "db"
    told: list[str] = []
    with path.open("w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)

        def release() -> None:
            told.append("waiting")
            fcntl.flock(held, fcntl.LOCK_UN)

        wait_unlocked(str(path), on_wait=release)
    assert told == ["waiting"]
