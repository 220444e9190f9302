"""Runs the examples of the README with the programs of one installation."""

import re
import subprocess
from contextlib import contextmanager

from tests.support.harness import clean_environment
from tests.support.hosts.installation import PATIENT
from tests.support.manual.page_blocks import read_blocks
from tests.support.patience import PATIENCE_SECONDS, wait_until


def example(chapter):
    (block,) = [block for block in read_blocks() if (block.page, block.chapter) == ("README.md", chapter)]
    return block.text


@contextmanager
def running(command, folder, environment, output):
    with output.open("w") as file:
        process = subprocess.Popen(command, cwd=folder, env=environment, stdout=file, stderr=file)
    try:
        yield process
    finally:
        process.terminate()
        process.wait(PATIENCE_SECONDS)


@contextmanager
def demo_terminal(programs, folder):
    """Start the README's `etcd demo`, and yield the environment of a second terminal that has typed its `export`."""
    environment = clean_environment(PATIENT)
    environment["PATH"] = f"{programs}:{environment['PATH']}"
    command, output = example("A cluster").splitlines()[-1], folder / "demo.log"
    with running(["bash", "-c", f"exec {command}"], folder, environment, output) as demo:
        wait_until(lambda: "is the leader" in output.read_text(), output.read_text, needs=demo)
        yield {**environment, "ETCDCTL_ENDPOINTS": re.search(r"export ETCDCTL_ENDPOINTS=(\S+)", output.read_text())[1]}


def check_examples(programs, folder):
    """Run the test, and the service on the demo's cluster. `programs` is a `bin` with pytest; `folder` is made."""
    folder.mkdir()
    (folder / "test_example.py").write_text(example("A test"))
    with demo_terminal(programs, folder) as environment:

        def output_of(*command):
            return subprocess.run(
                command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True, check=False
            ).stdout

        report = output_of(programs / "pytest", "-q")
        assert "1 passed" in report, report

        output = folder / "service.log"
        with running([programs / "python", "-uc", example("A service")], folder, environment, output) as service:
            due = wait_until(
                lambda: output_of(programs / "etcdctl", "get", "last-report", "--print-value-only").strip(),
                output.read_text,
                needs=service,
            )
        assert f"{due} write the report\n" in output.read_text()
