"""etcdctl backup."""

import re
from pathlib import Path

from tests.unit.cli.etcdctl2.fake_member import Outcome, etcdctl2
from tests.unit.cli.etcdctl2.member_files import write_member


def backup(*flags: str) -> Outcome:
    outcome = etcdctl2("http://127.0.0.1:1", "backup", *flags)
    return outcome._replace(err=re.sub(r"(?m)^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{6} I \| ", "", outcome.err))


def test_a_copy_is_made_once(tmp_path: Path) -> None:
    write_member(tmp_path / "data")
    flags = f"--data-dir={tmp_path}/data", f"--backup-dir={tmp_path}/copy", f"--backup-wal-dir={tmp_path}/log"
    first = backup(*flags, "--with-v3")
    assert (first.code, first.out, first.err.count("ignoring ")) == (0, "", 2)
    assert sorted(path.name for path in (tmp_path / "copy/member").rglob("*.*")) == [
        "0000000000000001-0000000000000002.snap"
    ]
    assert [path.name for path in (tmp_path / "log").iterdir()] == ["0000000000000000-0000000000000000.wal"]
    again = backup(*flags)
    assert again.code == 1
    assert again.err.startswith(f"failed creating backup snapshot dir {tmp_path}/copy/member/snap: expected ")


def test_missing_files_are_named(tmp_path: Path) -> None:
    data, copy = tmp_path / "data", tmp_path / "copy"
    missing = backup(f"--data-dir={data}", f"--backup-dir={copy}")
    assert missing == Outcome(1, "", f"open {data}/member/snap: no such file or directory\n")
    write_member(data)
    missing = backup(f"--data-dir={data}", f"--wal-dir={data}/log", f"--backup-dir={copy}")
    assert missing == Outcome(1, "", f"open {data}/log: no such file or directory\n")
