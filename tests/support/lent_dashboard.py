"""Runs `etcdctl dashboard`, which lends its user to the page."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from tests.support.harness import clean_environment
from tests.support.ours import ours_binary


@contextmanager
def lent(endpoints: str, *flags: str) -> Iterator[str]:
    """Run `etcdctl dashboard`, and yield the address that it prints."""
    command = [str(ours_binary("etcdctl")), f"--endpoints={endpoints}", *flags, "dashboard"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=clean_environment()) as process:
        assert process.stdout is not None
        try:
            yield process.stdout.readline().decode().strip()
        finally:
            process.terminate()
