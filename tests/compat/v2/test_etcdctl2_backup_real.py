"""`etcdctl backup` of ours on the files of a real etcd 3.4: the same words, and either etcd starts on either copy."""

from collections.abc import Mapping
from pathlib import Path

import pytest

from tests.compat.v2.etcdctl2 import API_2, run_v2, start
from tests.support.command_lines.comparing import Line, Outcome, run
from tests.support.harness import EtcdProcess, start_etcd
from tests.support.machine import UNPACKED
from tests.support.ours import ours_binary

pytestmark = pytest.mark.slow(order=5)


# More than a snapshot of the log holds.
KEY_COUNT = 15


def ask(program: str, server: EtcdProcess, text: str, api: Mapping[str, str] = API_2) -> bytes:
    outcome = run([program], Line(text, env=api), server.client_url)
    assert outcome.code == 0, outcome
    return outcome.out


def backup(program: str, data_dir: Path, target: Path, *flags: str) -> Outcome:
    outcome = run_v2(program, Line(" ".join(["backup", f"--data-dir={data_dir}", f"--backup-dir={target}", *flags])))
    return outcome._replace(err=outcome.err.replace(bytes(target), b"TARGET"))


def test_a_copy_is_made_alike_and_a_cluster_begins_with_it(programs: dict[str, str], tmp_path: Path) -> None:
    real, ours = programs["theirs"], programs["ours"]
    with start(tmp_path, "--snapshot-count=10") as server:
        for number in range(KEY_COUNT):
            ask(real, server, f"set /d/k{number} v")
        ask(real, server, "put k v", {})
        # Keys of API 2 can be copied while the member runs.
        assert backup(ours, server.data_dir, tmp_path / "running").code == 0
    for flags in ([], [], ["--with-v3"]):
        folders = [tmp_path / f"{whose}{''.join(flags)}" for whose in ("theirs", "ours")]
        expected, actual = (
            backup(tool, server.data_dir, to, *flags) for tool, to in zip((real, ours), folders, strict=True)
        )
        assert expected == actual

    for copy, found, binary in (
        ("running", b"", UNPACKED / "etcd"),
        ("ours--with-v3", b"k\nv\n", UNPACKED / "etcd"),
        ("ours", b"", ours_binary("etcd")),
        ("theirs--with-v3", b"k\nv\n", ours_binary("etcd")),
    ):
        folder = tmp_path / f"{copy}-run"
        folder.mkdir()
        (tmp_path / copy).rename(folder / "default.etcd")
        with start_etcd(folder, binary=binary, flags=("--enable-v2", "--force-new-cluster")) as server:
            assert ask(real, server, "ls /d").count(b"/d/k") == KEY_COUNT
            assert ask(real, server, "get k", {}) == found
