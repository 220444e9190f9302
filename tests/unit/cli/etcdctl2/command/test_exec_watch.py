"""etcdctl exec-watch, as a process: it leaves programs behind that still run."""

import subprocess
from pathlib import Path

import pytest

from tests.support.harness import clean_environment
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.unit.cli.etcdctl2.answers import CHANGE, CLEARED, DIRECTORY
from tests.unit.cli.etcdctl2.fake_member import Outcome, answer, member_with

SCRIPT = 'echo "$ETCD_WATCH_ACTION $ETCD_WATCH_KEY $ETCD_WATCH_VALUE $ETCD_WATCH_MODIFIED_INDEX $1" > "$0"'


def exec_watch(url: str, *words: str) -> Outcome:
    done = subprocess.run(
        [ours_binary("etcdctl"), "--no-sync", f"--endpoints={url}", "exec-watch", *words],
        env=clean_environment({"ETCDCTL_API": "2"}),
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    return Outcome(done.returncode, done.stdout, done.stderr)


@pytest.mark.parametrize("form", ["x -- COMMAND", "--recursive x -- COMMAND", "-- COMMAND x"])
def test_the_program_is_told_of_the_change(form: str, tmp_path: Path) -> None:
    place = tmp_path / "out"
    command = ["sh", "-c", SCRIPT, str(place), "-r"]
    words = [word for part in form.split() for word in (command if part == "COMMAND" else [part])]
    with member_with(answer(DIRECTORY), answer(CHANGE), answer(CLEARED, 400)) as member:
        outcome = exec_watch(member.url, *words)
    assert (outcome.code, outcome.err.splitlines()[0]) == (4, "Ignored dir /x/d change")
    assert member.requests[0].startswith("GET /v2/keys/x?")
    wait_until(lambda: place.exists() and place.read_text() == "set /x/y v 7 -r\n", "the program has written")


def test_programs_that_cannot_be_run() -> None:
    with member_with(answer(CHANGE), answer(CHANGE)) as member:
        missing = exec_watch(member.url, "nosuch-program", "x")
        assert missing == Outcome(1, "", 'exec: "nosuch-program": executable file not found in $PATH')
        assert exec_watch(member.url, "/", "x") == Outcome(1, "", "fork/exec /: permission denied")
    assert exec_watch("http://127.0.0.1:1", "x").err == "Error:  key and command to exec required\n"
