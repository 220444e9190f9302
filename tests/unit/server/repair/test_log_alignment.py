"""Which revisions count as compared with the log."""

import shutil
from pathlib import Path

import pytest

from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.database_state import find_states
from etcdkit.server.repair.log_alignment import LogAlignment
from etcdkit.server.repair.log_remains import read_remains
from tests.support.server.members import serve, utl


@pytest.mark.slow(order=5)
def test_restored_revisions_do_not_count_although_the_log_looks_complete(tmp_path: Path) -> None:
    """0.3.0 left no sign in the log if only the `db` of a restore was put in place."""
    data_dir = DataDir(tmp_path / "data")
    serve(tmp_path / "source", "a", "b", "c")
    utl("snapshot", "restore", tmp_path / "source/data", f"--data-dir={tmp_path}/new", "--bump-revision=0")
    data_dir.snap.mkdir(parents=True)
    shutil.copy(tmp_path / "new/member/snap/db", data_dir.db)
    serve(tmp_path, "d")
    state = next(find_states(data_dir, data_dir.db))

    alignment = LogAlignment(read_remains(str(data_dir.wal)), state, is_from_nothing=True)

    assert (alignment.is_complete, alignment.compared_after, alignment.unlogged) == (False, 4, set())
