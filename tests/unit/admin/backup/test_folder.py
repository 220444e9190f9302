"""The folder of backups: names, the lock, what is removed."""

from __future__ import annotations

from pathlib import Path

import pytest

from etcdkit.admin import AdminError
from etcdkit.admin.access import DEFAULT_LOG
from etcdkit.admin.backup.folder import BackupFolder
from etcdkit.admin.backup.retention import Retention


def test_an_archive_gets_its_name_when_it_is_complete(tmp_path: Path) -> None:
    folder = BackupFolder(tmp_path / "a/b")
    assert (tmp_path / "a/b").stat().st_mode & 0o077 == 0
    for revision in (5, 6, 7):
        folder.part("full").touch()
        assert len(folder.archives()) == revision - 5
        folder.publish(folder.part("full"), None, revision)
    # Within one millisecond, too, names differ.
    assert [archive.revision for archive in folder.archives()] == [5, 6, 7]

    before = folder.archives()
    folder.remove_outdated(Retention(2, 3600), DEFAULT_LOG)
    removed = [archive for archive in before if not archive.path.exists()]

    assert [archive.revision for archive in removed] == [5]
    assert [archive.revision for archive in folder.archives()] == [6, 7]
    folder.close()


def test_one_process_writes_and_the_next_one_cleans_up(tmp_path: Path) -> None:
    folder = BackupFolder(tmp_path)
    folder.part("full").touch()
    with pytest.raises(AdminError, match="another backup"):
        BackupFolder(tmp_path)
    assert folder.part("full").exists()

    folder.close()
    BackupFolder(tmp_path).close()

    assert not folder.part("full").exists()
