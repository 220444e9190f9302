"""`migrate`: flags, texts and exit codes of etcd 3.6."""

from pathlib import Path

import pytest

from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.etcdutl.main import run
from tests.unit.cli.etcdutl.member_files import write_member


@pytest.mark.parametrize(
    ("version", "code", "text"),
    [
        ("3", BAD_ARGS, 'wrong target version format, expected "X.Y", got "3"'),
        ("3.6.1", BAD_ARGS, 'wrong target version format, expected "X.Y", got "3.6.1"'),
        ("3.x", BAD_ARGS, 'failed to parse target version: strconv.ParseInt: parsing "x": invalid syntax'),
        ("3.4", BAD_ARGS, 'target version "3.4" not supported. Minimal "3.5"'),
        ("3.9", ERROR, 'cannot create migration plan: version "3.8.0" is not supported'),
        ("4.0", ERROR, "cannot create migration plan: changing major storage version is not supported"),
    ],
)
def test_refused_versions(version: str, code: int, text: str, tmp_path: Path) -> None:
    write_member(tmp_path)
    with pytest.raises(Exit) as raised:
        run(["migrate", f"--data-dir={tmp_path}", f"--target-version={version}"])
    assert (raised.value.code, raised.value.text) == (code, text)


def test_there_and_back(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    write_member(tmp_path)
    for version, expected in (
        ("3.5", "storage version up-to-date"),
        ("3.6", "updated storage version"),
        ("3.6", "storage version up-to-date"),
        ("3.5", "updated storage version"),
    ):
        assert run(["migrate", f"--data-dir={tmp_path}", f"--target-version={version}"]) == 0
        assert expected in capsys.readouterr().err


def test_a_folder_without_a_database(tmp_path: Path) -> None:
    with pytest.raises(Exit, match=r"stat .*member/snap/db: no such file or directory"):
        run(["migrate", f"--data-dir={tmp_path}", "--target-version=3.6"])
