"""`export-data-dir`: what it says. Real members on the result: tests/compat/storage/test_export_data_dir_real.py."""

from __future__ import annotations

from pathlib import Path

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdutl.main import run
from tests.unit.cli.etcdutl.member_files import write_member


def test_it_says_how_to_go_on(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    write_member(tmp_path / "data")
    assert run(["export-data-dir", str(tmp_path / "new"), f"--data-dir={tmp_path / 'data'}"]) == 0
    assert f"Start etcd 3.5 with --data-dir={tmp_path / 'new'}" in capsys.readouterr().out


def test_a_damaged_log_names_the_command_that_helps(tmp_path: Path) -> None:
    write_member(tmp_path / "data")
    [log] = tmp_path.rglob("*.wal")
    with log.open("r+b") as file:
        file.seek(20)
        file.write(b"damage")
    with pytest.raises(Exit, match="is corrupt.*: etcdutl snapshot restore .*data --data-dir .*data.restored"):
        run(["export-data-dir", str(tmp_path / "new"), f"--data-dir={tmp_path / 'data'}"])


def test_the_new_directory_must_be_named(tmp_path: Path) -> None:
    with pytest.raises(Exit, match="requires exactly one argument"):
        run(["export-data-dir", f"--data-dir={tmp_path}"])
