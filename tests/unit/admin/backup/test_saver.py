"""What a failed archive leaves behind; with members: tests/compat/storage/test_backup_real.py."""

from pathlib import Path

import pytest

from etcdkit import Client
from etcdkit.admin import AdminError, BackupSettings, save_archives
from etcdkit.admin.archive.folder import list_archives
from etcdkit.admin.archive.lineage import INDEX_NAME
from etcdkit.admin.backup.saver import METRICS_NAME, Saver
from tests.unit.admin.archive.archives import Item, put, write_archive


def test_a_damaged_snapshot_replaces_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its hash is that of its data: the member itself had the damage."""
    gap = [put(2, b"a", b"1"), put(3, b"a", b"2", created=2, version=3)]

    def save(history: list[Item]) -> None:
        monkeypatch.setattr(Saver, "_download", lambda self, part, endpoints: write_archive(part, history))
        save_archives(Client([]), tmp_path, BackupSettings(keep=1))

    save(gap[:1])
    good = list_archives(tmp_path)
    with pytest.raises(AdminError, match="does not continue the history"):
        save(gap)

    assert [archive.revision for archive in good] == [2]
    assert {path.name for path in tmp_path.iterdir()} == {
        good[0].path.name,
        METRICS_NAME,
        INDEX_NAME,
        "etcd-full.damaged",
    }
