"""What `hashkv` prints and refuses. Hashes against running members: test_etcdutl_directories_real.py."""

from pathlib import Path

import pytest

from etcdkit.cli.common.exits import BAD_FEATURE, ERROR, Exit
from etcdkit.cli.etcdutl.command.hashkv import hash_file, lines_of
from etcdkit.cli.etcdutl.main import run
from etcdkit.state.mvcc.hash_kv import KvHash
from tests.unit.cli.etcdutl.member_files import write_member

FOUND = KvHash(hash=7, hash_revision=5, compact_revision=-1, revision=6)


@pytest.mark.parametrize(
    ("format_", "expected"),
    [
        ("simple", ["7, 5, -1"]),
        ("json", ['{"hash":7,"hashRevision":5,"compactRevision":-1}']),
        ("fields", ['"Hash" : 7', '"Hash revision" : 5', '"Compact revision" : -1']),
    ],
)
def test_formats(format_: str, expected: list[str]) -> None:
    assert lines_of(FOUND, format_) == expected
    assert "COMPACT REVISION" in lines_of(FOUND, "table")[1]


def test_a_data_directory_can_be_hashed_up_to_a_revision(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    write_member(tmp_path)
    assert run(["hashkv", str(tmp_path), "--rev=3"]) == 0
    assert capsys.readouterr().out.endswith(", 3, -1\n")
    assert hash_file(str(tmp_path), 0).hash_revision == 4


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        ([], ERROR, "accepts 1 arg(s), received 0"),
        (["nowhere"], ERROR, "stat nowhere: no such file or directory"),
        (["{}", "--rev=99"], ERROR, "mvcc: required revision is a future revision"),
        (["{}", "-w", "protobuf"], BAD_FEATURE, "protobuf not supported as output format"),
        (["{}", "-w", "x"], BAD_FEATURE, "unsupported output format"),
    ],
)
def test_refusals(words: list[str], code: int, text: str, tmp_path: Path) -> None:
    write_member(tmp_path)
    with pytest.raises(Exit) as raised:
        run(["hashkv", *(word.format(tmp_path) for word in words)])
    assert (raised.value.code, raised.value.text) == (code, text)
