"""The command can be pasted into a shell."""

from pathlib import Path

from etcdkit.storage.rescue_command import rescue_command, rescue_hint


def test_the_command() -> None:
    assert rescue_command("/a b") == "etcdutl snapshot restore '/a b' --data-dir '/a b.restored'"
    assert rescue_hint(Path("/d/member/snap/db")).endswith(": etcdutl snapshot restore /d --data-dir /d.restored")
