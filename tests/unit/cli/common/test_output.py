"""An output that cannot be written ends the process; any other broken pipe is an error to handle."""

import os
import signal
import subprocess
import sys

import pytest

BEGIN = """
import os, sys
from etcdkit.cli.common.output import die_of_closed_output
die_of_closed_output()
"""
BREAK_ANOTHER_PIPE = """
reader, writer = os.pipe()
os.close(reader)
try:
    os.write(writer, b"x")
except BrokenPipeError:
    print("handled")
"""


@pytest.mark.parametrize(("name", "descriptor"), [("stdout", 1), ("stderr", 2)])
def test_a_closed_output_ends_the_process_silently(name: str, descriptor: int) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    outputs = {1: subprocess.PIPE, 2: subprocess.PIPE, descriptor: writer}
    process = subprocess.Popen(
        [sys.executable, "-c", f"{BEGIN}sys.{name}.write('text'); sys.{name}.flush()"],
        stdout=outputs[1],
        stderr=outputs[2],
    )
    os.close(writer)
    out, err = process.communicate()

    assert process.returncode == -signal.SIGPIPE
    assert not out and not err


def test_a_closed_output_ends_the_process_from_another_thread_too():
    reader, writer = os.pipe()
    os.close(reader)
    code = f"{BEGIN}import threading; threading.Thread(target=lambda: print(1, flush=True)).start()"
    done = subprocess.run([sys.executable, "-c", code], stdout=writer, stderr=subprocess.PIPE, check=False)
    os.close(writer)

    assert (done.returncode, done.stderr) == (128 + signal.SIGPIPE, b"")


@pytest.mark.skipif(not os.path.exists("/dev/full"), reason="no /dev/full here")
@pytest.mark.parametrize("tool", ["etcdctl", "etcdutl"])
def test_a_full_disk_is_told_in_one_line(tool: str) -> None:
    code = f"import sys, etcdkit.cli.{tool}.main as m; sys.argv = ['/bin/{tool}', 'version']; sys.exit(m.main())"
    with open("/dev/full", "wb") as full:
        done = subprocess.run([sys.executable, "-c", code], stdout=full, stderr=subprocess.PIPE, text=True, check=False)

    assert (done.returncode, done.stderr) == (1, f"{tool}: write error: No space left on device\n")


@pytest.mark.parametrize("tool", ["etcdctl", "etcdutl"])
def test_an_output_that_the_shell_closed_is_no_error(tool: str) -> None:
    code = f"import sys, etcdkit.cli.{tool}.main as m; sys.argv = ['{tool}', 'version']; sys.exit(m.main())"
    done = subprocess.run(["sh", "-c", '"$0" -c "$1" >&-', sys.executable, code], capture_output=True, check=False)

    assert (done.returncode, done.stderr) == (0, b"")


def test_another_broken_pipe_does_not() -> None:
    done = subprocess.run([sys.executable, "-c", BEGIN + BREAK_ANOTHER_PIPE], capture_output=True, check=False)

    assert (done.returncode, done.stdout, done.stderr) == (0, b"handled\n", b"")


def test_etcdctl_does_not_die_of_pipes_that_are_no_output() -> None:
    """`watch -i` may write to its event loop's wake-up pipe after the loop has closed it."""
    code = "import signal, etcdkit.cli.etcdctl.main as m; m.run = lambda words: print(signal.getsignal(13)); m.main()"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)

    assert done.stdout == "1\n", done.stderr  # SIG_IGN


def test_text_and_bytes_come_in_the_order_written() -> None:
    code = (
        BEGIN + "sys.stdout.write('a\\n'); sys.stdout.flush(); sys.stdout.buffer.write(b'\\xff\\n'); sys.stdout.flush()"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, check=False)

    assert done.stdout == b"a\n\xff\n", done.stderr
