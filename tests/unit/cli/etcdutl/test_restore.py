"""What the flags of a restore mean; texts and effects against the real one: test_etcdutl_real.py."""

from pathlib import Path

import pytest

from etcdkit.cli.common.exits import BAD_ARGS, ERROR, PANICKED, Exit
from etcdkit.cli.etcdutl.command.hashkv import hash_file
from etcdkit.cli.etcdutl.main import run
from etcdkit.server.bootstrap.restore_record import load_restore_record
from etcdkit.server.datadir.layout import DataDir
from tests.support.server.members import SAME_MEMBER, serve


def failure_of(*words: str) -> tuple[int, str | None]:
    with pytest.raises(Exit) as raised:
        run(["snapshot", "restore", *words])
    return raised.value.code, raised.value.text


def test_settings_are_checked_before_any_file_is_touched(tmp_path: Path) -> None:
    data_dir = f"--data-dir={tmp_path / 'data'}"
    assert failure_of("nowhere", data_dir, "--name=x") == (
        ERROR,
        'couldn\'t find local name "x" in the initial cluster configuration',
    )
    assert failure_of("nowhere", data_dir, "--initial-cluster=default=y") == (
        ERROR,
        "URL scheme must be http, https, unix, or unixs: y",
    )
    assert list(tmp_path.iterdir()) == []


def test_a_data_directory_that_holds_something_is_refused(tmp_path: Path) -> None:
    (tmp_path / "x").touch()
    expected = f'data-dir "{tmp_path}" not empty or could not be read'
    assert failure_of("nowhere", f"--data-dir={tmp_path}") == (ERROR, expected)


def test_a_file_that_is_no_database_has_the_exit_code_of_a_panic(tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(b"x" * 5000)
    code, text = failure_of(str(tmp_path / "file"), f"--data-dir={tmp_path / 'data'}", "--skip-hash-check")
    assert code == PANICKED and text is not None and text.startswith("failed to open database: ")
    assert not (tmp_path / "data").exists()


@pytest.mark.parametrize("flags", ["--mark-compacted=false", "--bump-revision=0 --mark-compacted"])
def test_a_higher_revision_and_the_compaction_go_together(flags: str, tmp_path: Path) -> None:
    expected = BAD_ARGS, "--mark-compacted required if --revision-bump > 0"
    assert failure_of("nowhere", f"--data-dir={tmp_path / 'data'}", *flags.split()) == expected


@pytest.mark.parametrize(
    ("flags", "revision", "compacted"),
    [
        ("", 1_000_000_003, 1_000_000_003),
        ("--mark-compacted", 1_000_000_003, 1_000_000_003),
        ("--bump-revision=5", 8, 8),
        ("--bump-revision=5 --mark-compacted", 8, 8),
        ("--bump-revision=0", 3, -1),
    ],
)
def test_a_restore_bumps_and_compacts_unless_the_bump_is_0(flags, revision, compacted, tmp_path: Path) -> None:
    serve(tmp_path, "first", "second")

    run(["snapshot", "restore", str(tmp_path / "data"), f"--data-dir={tmp_path / 'new'}", *flags.split()])

    found = hash_file(str(tmp_path / "new"), 0)
    assert (found.revision, found.compact_revision) == (revision, compacted)


@pytest.mark.parametrize(("flags", "may_raise"), [([], True), (["--bump-revision=1000000000"], False)])
def test_the_first_start_may_raise_only_a_bump_that_was_not_chosen(flags, may_raise, tmp_path: Path) -> None:
    serve(tmp_path, "first")

    run(["snapshot", "restore", str(tmp_path / "data"), f"--data-dir={tmp_path / 'new'}", *flags])

    record = load_restore_record(DataDir(tmp_path / "new"))
    assert (record.revision, record.may_raise) == (1_000_000_002, may_raise)


@pytest.mark.parametrize(("flags", "is_told"), [([], True), (SAME_MEMBER, False)])
def test_a_restore_without_members_says_that_the_start_will_wait(flags, is_told, tmp_path: Path, capfd) -> None:
    serve(tmp_path, "first")

    run(["snapshot", "restore", str(tmp_path / "data"), f"--data-dir={tmp_path / 'new'}", *flags])

    printed = capfd.readouterr().err
    assert ("it waits until all" in printed) == ("add --force-new-cluster once" in printed) == is_told
    assert "has v2 keys" not in printed
