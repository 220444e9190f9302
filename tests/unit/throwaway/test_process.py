"""Processes that tests start: they can be paused and killed, and none survives the tests."""

import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from etcdkit.throwaway.process import Process
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.needs("ps")


def read_state(pid):
    """Return the letter of its state; nothing if there is no such process."""
    return subprocess.run(["ps", "-o", "state=", "-p", str(pid)], capture_output=True, text=True).stdout.strip()[:1]


def wait_code(process: Process) -> int:
    until = time.monotonic() + PATIENCE_SECONDS
    while time.monotonic() < until:
        code = process.poll()
        if code is not None:
            return code
        time.sleep(0.001)
    raise AssertionError("it still runs")


def test_output_and_exit_code_are_known(tmp_path: Path) -> None:
    log = tmp_path / "log"
    assert wait_code(Process(["/bin/sh", "-c", "echo out; echo err >&2; exit 3"], log)) == 3
    assert wait_code(Process([str(tmp_path / "missing")], log)) == 1

    text = log.read_text()
    assert text.startswith("out\nerr\n") and "missing: FileNotFoundError" in text


def test_a_process_stands_still_until_it_is_resumed(tmp_path: Path) -> None:
    process = Process(["/bin/cat", "/dev/zero"], Path("/dev/null"))
    process.pause()
    state = read_state(process.pid)
    assert (state, process.poll()) == ("T", None)
    process.resume()
    process.kill()
    assert process.poll() == -signal.SIGKILL
    process.kill()  # nothing happens


SCRIPT = """
import os, signal, sys
from pathlib import Path
from etcdkit.throwaway.process import Process
print(Process(["/bin/sleep", "3600"], Path("/dev/null")).pid, flush=True)
os.kill(os.getpid(), signal.SIGKILL)
"""


@pytest.mark.slow
def test_no_process_outlives_the_tests() -> None:
    """However they end."""
    tests = subprocess.run(
        [sys.executable, "-c", SCRIPT], stdout=subprocess.PIPE, timeout=PATIENCE_SECONDS, check=False
    )
    assert tests.returncode == -signal.SIGKILL
    pid = int(tests.stdout)
    until = time.monotonic() + PATIENCE_SECONDS
    while read_state(pid) and time.monotonic() < until:
        time.sleep(0.001)
    assert not read_state(pid)


SIGNALED = """
import os, signal, subprocess
from pathlib import Path
from etcdkit.throwaway.process import Process

class Signaled(subprocess.Popen):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            os.kill(self.pid, number)

subprocess.Popen = Signaled
process = Process(["/bin/sleep", "3600"], Path("/dev/null"))
process.send_signal(signal.SIGTERM)
while process.poll() is None:
    pass
print(process.poll())
"""


def test_signals_end_a_process_but_not_its_launcher() -> None:
    """Ctrl-C reaches a launcher that is just starting, and a service manager signals all processes."""
    printed = subprocess.check_output([sys.executable, "-c", SIGNALED], timeout=PATIENCE_SECONDS)
    assert int(printed) == -signal.SIGTERM
