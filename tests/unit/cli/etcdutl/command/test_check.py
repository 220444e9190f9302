"""`check v2store`: etcd's texts and exit codes."""

from pathlib import Path

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdutl.command.check import text_of
from etcdkit.cli.etcdutl.main import run
from etcdkit.server.repair.v2_content import V2Content
from etcdkit.storage.backend.backend import Backend
from tests.unit.cli.etcdutl.member_files import write_member


def test_a_member_without_v2_keys_passes(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    write_member(tmp_path)
    assert run(["check", "v2store", f"--data-dir={tmp_path}"]) == 0
    assert capsys.readouterr().out == "No custom content found in both v2store and WAL records.\n"


def test_refusals(tmp_path: Path) -> None:
    with pytest.raises(Exit, match="open .*wal: no such file or directory"):
        run(["check", "v2store", f"--data-dir={tmp_path / 'nowhere'}"])
    write_member(tmp_path, with_v2=True)
    with pytest.raises(Exit, match="detected custom v2 content in WAL records"):
        run(["check", "v2store", f"--data-dir={tmp_path}"])
    backend = Backend.open(tmp_path / "member")
    with pytest.raises(Exit, match="in use by a running member"):
        run(["check", "v2store", f"--data-dir={tmp_path}"])
    backend.close()


def test_texts() -> None:
    assert text_of(V2Content(True, True)) == "detected custom v2 content in both v2store and WAL records"
    assert text_of(V2Content(True, False)) == "detected custom content in v2store"
