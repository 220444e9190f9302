"""Times and folders on the command line; restores themselves: tests/compat/storage/test_point_in_time_real.py."""

import os
from pathlib import Path

import pytest

from etcdkit import admin
from etcdkit.admin.archive.contents import Contents
from etcdkit.admin.archive.folder import archive_name
from etcdkit.admin.archive.timeline import format_time
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.etcdutl.command.snapshot import parse_time
from etcdkit.cli.etcdutl.main import run
from tests.unit.admin.archive.archives import put, write_archive


def test_times_have_a_zone() -> None:
    assert parse_time("2026-01-31T12:00Z") == parse_time("2026-01-31T14:00:00.000+02:00")
    assert parse_time("2026-01-31T12:00Z").timestamp() == 1769860800
    assert format_time(1769860800123) == "2026-01-31T12:00:00.123Z"
    for text in ("2026-01-31T12:00", "noon"):
        with pytest.raises(Exit) as raised:
            parse_time(text)
        assert raised.value.code == BAD_ARGS


def restore(folder: Path, *words: str) -> int:
    return run(["snapshot", "restore", str(folder), f"--data-dir={folder.parent}/data", *words])


def test_full_archives_alone_have_times_too(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    folder = tmp_path / "archives"
    folder.mkdir()
    for revision in (2, 3):
        history = [put(at, b"%d" % at, b"value") for at in range(2, revision + 1)]
        write_archive(folder / archive_name(revision * 60_000, None, revision), history)

    assert restore(folder, "--at=1970-01-01T00:02:59Z") == 0

    printed = capfd.readouterr()
    assert "Restoring revision 2, recorded at 1970-01-01T00:02:00.000Z" in printed.out
    assert "Warning: revisions 3 to 3 are left out" in printed.err
    assert list(Contents(tmp_path / "data/member/snap/db").entries()) == [b"2"]
    assert sorted(path.name for path in tmp_path.iterdir()) == ["archives", "data"]

    report = admin.restore(folder, tmp_path / "again", point=admin.PointInTime(at=parse_time("1970-01-01T00:02:59Z")))
    assert not report.is_complete and "revisions 3 to 3 are left out" in report.uncertain[0]


@pytest.mark.parametrize(
    ("words", "text"),
    [
        (["--at=1970-01-01T00:02:01Z"], "timeline 1 covers 1970-01-01T00:02:00.000Z to 1970-01-01T00:02:00.000Z"),
        (["--at=1970-01-01T00:01:59Z"], "do not cover"),
        (["--history=2"], "there is no timeline 2"),
        (["--revision=-1"], "negative"),
        ([], "is a backup directory"),
    ],
)
def test_what_the_folder_lacks_is_refused(words: list[str], text: str, tmp_path: Path) -> None:
    (tmp_path / "archives").mkdir()
    write_archive(tmp_path / "archives" / archive_name(120_000, None, 2), [put(2, b"a", b"1")])
    with pytest.raises(Exit, match=text):
        restore(tmp_path / "archives", *words)
    assert not (tmp_path / "data").exists()


def write_followed(folder: Path, revision_at: dict[int, int]) -> None:
    """Write revisions 2 to 5, and the revision that the archiver has read at each second."""
    folder.mkdir()
    write_archive(folder / archive_name(1000, None, 2), [put(2, b"2", b"")])
    times = [((at * 1000).to_bytes(8, "big"), revision_at[at].to_bytes(8, "big")) for at in sorted(revision_at)]
    changes = [put(at, b"%d" % at, b"") for at in (3, 4, 5)]
    write_archive(folder / archive_name(999_000, 2, 5), changes, {b"times": times})


@pytest.mark.parametrize(("second", "revision"), [(15, 3), (500, 4), (600, 4), (700, 5)])
def test_times_beside_a_gap_are_covered(second: int, revision: int, tmp_path: Path) -> None:
    write_followed(tmp_path / "archives", {10: 3, 300: 4, 600: 4, 700: 5})
    assert restore(tmp_path / "archives", f"--at={format_time(second * 1000)}") == 0
    assert max(Contents(tmp_path / "data/member/snap/db").entries()) == b"%d" % revision


@pytest.mark.parametrize(
    ("revision_at", "text"),
    [
        ({10: 3, 300: 5}, "do not cover .*revision 3 .* nothing until revision 5 .*use --revision 3"),
        ({95: 3, 103: 3, 96: 4, 104: 5}, "two states, because the clock .*revision 4 .* but revision 3"),
    ],
    ids=["no archiver ran", "the clock was set back"],
)
def test_a_time_without_one_state_is_refused(revision_at: dict[int, int], text: str, tmp_path: Path) -> None:
    write_followed(tmp_path / "archives", revision_at)
    with pytest.raises(Exit, match=text):
        restore(tmp_path / "archives", f"--at={format_time(100_000)}")
    assert not (tmp_path / "data").exists()


def test_nothing_is_written_beside_the_data_directory(tmp_path: Path) -> None:
    """Its owner may have no right to."""
    for name in ("archives", "data"):
        (tmp_path / name).mkdir()
    write_archive(tmp_path / "archives" / archive_name(0, None, 2), [put(2, b"a", b"1")])
    os.utime(tmp_path, (0, 0))

    assert restore(tmp_path / "archives", "--revision=2") == 0

    assert tmp_path.stat().st_mtime == 0 and os.listdir(tmp_path / "data") == ["member"]


@pytest.mark.parametrize(
    ("words", "code"),
    [
        (["--at=2026-01-31T12:00Z", "--revision=3"], BAD_ARGS),
        (["--at=2026-01-31T12:00Z"], ERROR),
        (["--revision=3"], ERROR),
    ],
)
def test_an_empty_folder_restores_nothing(words: list[str], code: int, tmp_path: Path) -> None:
    (tmp_path / "archives").mkdir()
    with pytest.raises(Exit) as raised:
        restore(tmp_path / "archives", *words)
    assert raised.value.code == code
    assert [path.name for path in tmp_path.iterdir()] == ["archives"]


def test_a_folder_is_verified_archive_by_archive(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(Exit, match="has no archives"):
        run(["snapshot", "verify", str(tmp_path)])
    folder = tmp_path / "archives"
    write_followed(folder, {10: 5})
    assert run(["snapshot", "verify", str(folder)]) == 0
    assert capfd.readouterr().out.count("is sound") == 2

    min(folder.iterdir()).write_bytes(b"damaged")
    with pytest.raises(Exit, match="1 of 2 files are corrupt"):
        run(["snapshot", "verify", str(folder)])


def test_an_incremental_archive_is_not_restored_alone(tmp_path: Path) -> None:
    archive = write_archive(tmp_path / "archive", [put(2, b"a", b"1")], {b"times": []})
    with pytest.raises(Exit, match="is incremental"):
        restore(archive)
    assert not (tmp_path / "data").exists()


def write_restored_twice(folder: Path, newest: int) -> Path:
    """Return the archive of revision 100. The other one is of a cluster that was restored from revision 10."""
    folder.mkdir()
    write_archive(folder / archive_name(2000, None, newest), [put(newest, b"a", b"2")])
    return write_archive(folder / archive_name(1000, None, 100), [put(100, b"a", b"1")])


@pytest.mark.parametrize("is_file", [False, True])
@pytest.mark.parametrize(
    ("newest", "words", "needed"),
    [
        # Below the new revision, but that cluster may have gone on.
        (1_000_000_030, ["--bump-revision=1000000000"], 2_000_000_000),
        (1_000_900_000, ["--bump-revision=1000000000"], 2_000_000_000),
        (95 * 10**12, [], 95_001 * 10**9),  # beyond any clock
        (2_000_000_130, ["--bump-revision=2000000000"], 3_000_000_000),
    ],
)
def test_a_second_restore_names_the_bump_that_it_needs(newest, words, needed, is_file, tmp_path: Path) -> None:
    archive = write_restored_twice(tmp_path / "archives", newest)
    source = [str(archive)] if is_file else [str(archive.parent), "--revision=100", "--history=1"]
    command = ["snapshot", "restore", *source, f"--data-dir={tmp_path}/data"]

    with pytest.raises(Exit, match=f"revisions up to {newest}, .* --bump-revision={needed}\\."):
        run([*command, *words])

    assert not (tmp_path / "data").exists()
    assert run([*command, f"--bump-revision={needed}"]) == 0


@pytest.mark.parametrize(
    ("newest", "words"),
    [(400_000_000, ["--bump-revision=1000000000"]), (1_000_000_030, []), (1_000_000_030, ["--bump-revision=0"])],
)
def test_a_busy_cluster_the_clock_and_a_look_at_old_data_need_no_larger_bump(newest, words, tmp_path: Path) -> None:
    write_restored_twice(tmp_path / "archives", newest)
    assert restore(tmp_path / "archives", "--revision=100", "--history=1", *words) == 0
