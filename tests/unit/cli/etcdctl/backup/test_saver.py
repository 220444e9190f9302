"""What a failed archive leaves behind; with members: tests/compat/test_backup_real.py."""

from __future__ import annotations

from pathlib import Path

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.backup.folder import BackupFolder
from etcdkit.cli.etcdctl.backup.saver import METRICS_NAME, Saver
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import GLOBAL_FLAGS
from etcdkit.cli.etcdctl.table_maintenance import BACKUP_FLAGS
from etcdkit.cli.etcdutl.archive.folder import list_archives
from etcdkit.cli.etcdutl.archive.lineage import INDEX_NAME
from tests.unit.cli.etcdutl.archive.archives import Item, put, write_archive


def test_a_damaged_snapshot_replaces_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its hash is that of its data: the member itself had the damage."""
    gap = [put(2, b"a", b"1"), put(3, b"a", b"2", created=2, version=3)]

    def save(history: list[Item]) -> None:
        monkeypatch.setattr(Saver, "_download", lambda self, part, endpoints: write_archive(part, history))
        saver = Saver(Session(flags, {}), BackupFolder(tmp_path))
        try:
            saver.save_full()
        finally:
            saver.folder.close()

    flags = FlagSet([*BACKUP_FLAGS, *GLOBAL_FLAGS]).parse(["--keep=1"])
    save(gap[:1])
    good = list_archives(tmp_path)
    with pytest.raises(Exit, match="does not continue the history"):
        save(gap)

    assert [archive.revision for archive in good] == [2]
    assert {path.name for path in tmp_path.iterdir()} == {
        good[0].path.name,
        METRICS_NAME,
        INDEX_NAME,
        "etcd-full.damaged",
    }
