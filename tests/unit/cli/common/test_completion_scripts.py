"""The completion scripts, where they work: bash at a terminal, with the tab key."""

import os
import subprocess
from pathlib import Path

import pytest

from etcdkit.cli.common.completion_command import SHELLS
from etcdkit.cli.common.completion_scripts import script_for
from etcdkit.cli.common.exits import Exit
from tests.support.harness import clean_environment
from tests.support.ours import ours_binary

PROMPT = "what now? "
TAB = "\t"
# Ctrl-U: deletes the line.
DELETE_LINE = "\x15"


class Terminal:
    """A bash at a terminal."""

    def __init__(self, folder: Path) -> None:
        self._keys, terminal = os.openpty()
        path = f"{ours_binary('etcdctl').parent}:{os.environ['PATH']}"
        self._process = subprocess.Popen(
            ["bash", "--norc", "--noprofile", "-i"],
            stdin=terminal,
            stdout=terminal,
            stderr=terminal,
            cwd=folder,
            start_new_session=True,
            env=clean_environment({"PATH": path, "TERM": "dumb", "PS1": PROMPT, "XDG_CONFIG_HOME": str(folder)}),
        )
        os.close(terminal)
        # Only then does bash take each key by itself.
        self._wait(PROMPT)

    def type(self, keys: str, expected: str) -> None:
        """Press the keys; return when the terminal has shown `expected`."""
        os.write(self._keys, keys.encode())
        self._wait(expected)

    def _wait(self, expected: str) -> None:
        """Read until it is there. pytest's limit ends a wait in vain."""
        shown = ""
        while expected not in shown:
            shown += os.read(self._keys, 4096).decode()

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        os.close(self._keys)


@pytest.mark.medium
def test_bash_completes_commands_flags_and_file_names(tmp_path: Path) -> None:
    (tmp_path / "some_file").touch()
    (tmp_path / "etcdkit").mkdir()
    (tmp_path / "etcdkit/contexts.toml").write_text("[staging]")
    bash = Terminal(tmp_path)
    try:
        bash.type("source <(etcdctl completion bash; etcdutl completion bash)\r", PROMPT)
        for keys, completed in (
            ("etcdctl endp", "etcdctl endpoint "),
            ("etcdctl --endpoints=http://127.0.0.1:2379 lease gr", "lease grant "),
            ("etcdctl get --pri", "--print-value-only "),
            ("etcdctl lease " + TAB, "timetolive"),
            ("etcdctl get --cacert=so", "--cacert=some_file "),
            ("etcdctl --context=st", "--context=staging "),
            ("etcdutl snapshot restore --initial-cluster-t", "--initial-cluster-token "),
        ):
            bash.type(DELETE_LINE + keys + TAB, completed)
    finally:
        bash.close()


def test_each_shell_has_a_script_for_each_program() -> None:
    scripts = {script_for(program, [shell]) for program in ("etcdctl", "etcdutl") for shell in SHELLS}
    assert len(scripts) == 2 * len(SHELLS)
    assert not [script for script in scripts if "PROGRAM" in script]


@pytest.mark.parametrize(
    ("words", "text"),
    [
        ([], r"accepts 1 arg\(s\), received 0"),
        (["bash", "zsh"], r"accepts 1 arg\(s\), received 2"),
        (["tcsh"], 'invalid argument "tcsh" for "etcdctl completion"'),
    ],
)
def test_other_words_are_refused(words: list[str], text: str) -> None:
    with pytest.raises(Exit, match=f"^{text}$"):
        script_for("etcdctl", words)
