"""Commands that etcdctl runs: what they get, and how they fail."""

import os

import pytest

from etcdkit.cli.etcdctl.child import ChildError, run_child


def test_a_command_gets_its_environment_and_an_empty_input(capfd: pytest.CaptureFixture[str]) -> None:
    run_child(["sh", "-c", 'cat; echo "$WORD"'], {"WORD": "given", "PATH": os.environ["PATH"]})

    assert capfd.readouterr() == ("given\n", "")


@pytest.mark.parametrize(
    ("command", "code", "text"),
    [
        (["sh", "-c", "exit 3"], 3, "exit status 3"),
        (["sh", "-c", "kill -15 $$"], 255, "signal: terminated"),
        (["nosuch-program"], 1, 'exec: "nosuch-program": executable file not found in $PATH'),
        (["/nosuch/program"], 1, "fork/exec /nosuch/program: no such file or directory"),
        (["/"], 1, "fork/exec /: permission denied"),
    ],
)
def test_failures_have_the_texts_of_go(command: list[str], code: int, text: str) -> None:
    with pytest.raises(ChildError) as caught:
        run_child(command, os.environ)

    assert (caught.value.code, str(caught.value)) == (code, text)
