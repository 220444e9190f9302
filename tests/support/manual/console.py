"""What is typed at a terminal, and what it shows then, as documents write it.

$ etcdctl put key value
OK
"""

import re
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from tests.support.patience import PATIENCE_SECONDS

_END: Final = "<end of turn>\n"


def read_dialogue(block: str) -> list[tuple[str, str]]:
    """Return (command, what it prints), in order."""
    return [_split(turn) for turn in re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]]


def _split(turn: str) -> tuple[str, str]:
    """A command may go on over lines, until its quotes are closed, or where a line ends with a backslash."""
    lines = turn.splitlines(keepends=True)
    for count in range(1, len(lines) + 1):
        command = "".join(lines[:count])
        if command.count("'") % 2 == 0 and command.count('"') % 2 == 0 and not command.endswith("\\\n"):
            return command, "".join(lines[count:])
    raise AssertionError(f"a quote is open: {turn}")


def type_commands(
    commands: Sequence[str], shell: Sequence[str], folder: Path, environment: Mapping[str, str], prelude: str = ""
) -> tuple[list[str], str]:
    """Type them into one shell, after `prelude`; return what each printed, and all that went to standard error."""
    script = prelude + "".join(f"{command}echo '{_END[:-1]}'\n" for command in commands)
    try:
        done = subprocess.run(
            [*shell, script],
            cwd=folder,
            env=environment,
            capture_output=True,
            text=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired as error:
        raise AssertionError(f"a command does not end; so far: {error.output}") from None
    answers = done.stdout.split(_END)
    assert len(answers) == len(commands) + 1, done.stdout + done.stderr
    return answers[:-1], done.stderr
