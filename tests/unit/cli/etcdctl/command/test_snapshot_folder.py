"""When a backup is due, and what is refused; with members: tests/compat/storage/test_backup_real.py."""

from pathlib import Path

import pytest

from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.backup.saver import seconds_until_due
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl.main import run


def test_the_next_backup_is_due_when_the_newest_is_old() -> None:
    archives = [Archive(50_000, None, 1, Path()), Archive(100_000, None, 2, Path())]

    assert seconds_until_due([], 60, 100) == 0
    assert seconds_until_due(archives, 60, 110) == 50
    assert seconds_until_due(archives, 60, 500) == 0
    assert seconds_until_due(archives, 60, 10) == 60, "the clock was set back"


@pytest.mark.parametrize(
    "words", [["--keep=2"], ["--keep=2", "a", "b"], ["--keep=-1", "a"], ["--every=-1s", "a"], ["--after-save=", "a"]]
)
def test_wrong_arguments_make_no_folder(words: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with pytest.raises(Exit) as raised:
        run(["snapshot", "save", *words])
    assert raised.value.code == BAD_ARGS
    assert list(tmp_path.iterdir()) == []
