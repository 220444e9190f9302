"""`snapshot save --data-dir`: a file with its hash, or none at all."""

from pathlib import Path

import pytest

from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.common.snapshot_file import snapshot_status
from etcdkit.cli.etcdutl.main import run
from etcdkit.server.bootstrap.from_snapshot import check_digest
from tests.unit.cli.etcdutl.member_files import write_member


def test_a_stopped_member_is_saved(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    write_member(tmp_path / "data")
    saved = tmp_path / "saved.db"
    assert run(["snapshot", "save", f"--data-dir={tmp_path / 'data'}", str(saved)]) == 0
    assert capsys.readouterr().out == f"Snapshot saved at {saved}\n"
    check_digest(saved, check_hash=True)
    assert snapshot_status(str(saved)).revision == 4
    assert sorted(path.name for path in tmp_path.iterdir()) == ["data", "saved.db"]


def test_refusals_leave_nothing(tmp_path: Path) -> None:
    with pytest.raises(Exit, match="has neither keys nor a log"):
        run(["snapshot", "save", f"--data-dir={tmp_path}", str(tmp_path / "saved.db")])
    with pytest.raises(Exit) as raised:
        run(["snapshot", "save", f"--data-dir={tmp_path}"])
    assert raised.value.code == BAD_ARGS
    assert list(tmp_path.iterdir()) == []
