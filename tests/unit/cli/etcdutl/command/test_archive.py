"""What the commands for archives print."""

import json
from pathlib import Path

import pytest

from etcdkit.cli.common.exits import BAD_ARGS, BAD_FEATURE, ERROR, Exit
from etcdkit.cli.etcdutl.main import run
from tests.unit.admin.archive.archives import delete, put, write_archive

OLD = [put(2, b"a", b"1"), put(3, b"b", b"x\ny\nz"), put(4, b"same", b"1")]
NEW = [*OLD, delete(5, b"a"), put(6, b"b", b"x\nY\nz", created=3, version=2), put(7, b"c", b"new")]


@pytest.fixture(autouse=True)
def archives(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write_archive(tmp_path / "old", OLD)
    write_archive(tmp_path / "new", NEW)
    monkeypatch.chdir(tmp_path)


def printed(capfd: pytest.CaptureFixture[str], *words: str) -> str:
    assert run(["snapshot", *words]) == 0
    return capfd.readouterr().out


def test_keys_and_values_are_found(capfd: pytest.CaptureFixture[str]) -> None:
    assert printed(capfd, "ls", "new") == "b\nc\nsame\n"
    assert printed(capfd, "ls", "new", "--revision=4") == "a\nb\nsame\n"
    assert printed(capfd, "ls", "new", "b", "-l") == "6\t2\t5\t0\tb\n"
    assert printed(capfd, "get", "new", "c") == "new\n"
    assert printed(capfd, "get", "new", "a", "--revision=3", "--raw") == "1"


def test_differences_are_listed(capfd: pytest.CaptureFixture[str]) -> None:
    assert printed(capfd, "diff", "old", "old") == ""
    assert printed(capfd, "diff", "old", "new") == "- a\n~ b\n+ c\n"
    with_values = printed(capfd, "diff", "old", "new", "b", "--values")
    assert with_values == "~ b\n    @@ -1,3 +1,3 @@\n     x\n    -y\n    +Y\n     z\n"


def test_files_are_verified_even_behind_a_damaged_one(capfd: pytest.CaptureFixture[str]) -> None:
    assert "revision 7, compacted at 0\n  3 keys with 6 changes" in printed(capfd, "verify", "new")
    assert json.loads(printed(capfd, "verify", "new", "-w", "json"))["keys"] == 3
    Path("bad").write_bytes(Path("new").read_bytes()[:-1] + b"x")
    with pytest.raises(Exit, match="1 of 2 files") as raised:
        run(["snapshot", "verify", "bad", "old"])
    assert raised.value.code == ERROR
    output = capfd.readouterr()
    assert output.out.startswith("old is sound") and output.err.startswith("bad is corrupt: expected sha256")


@pytest.mark.parametrize(
    ("words", "code"),
    [
        (["verify"], BAD_ARGS),
        (["ls"], BAD_ARGS),
        (["ls", "new", "-w", "table"], BAD_FEATURE),
        (["ls", "new", "--revision=9"], ERROR),
        (["ls", "nowhere"], ERROR),
        (["get", "new"], BAD_ARGS),
        (["get", "new", "a"], ERROR),
        (["diff", "new"], BAD_ARGS),
        (["diff", "new", "nowhere"], ERROR),
    ],
)
def test_what_does_not_work_has_its_exit_code(words: list[str], code: int) -> None:
    with pytest.raises(Exit) as raised:
        run(["snapshot", *words])
    assert raised.value.code == code
