"""What `etcd` does to the garbage collector, in a process of its own."""

import subprocess
import sys

import pytest

from tests.support.patience import PATIENCE_SECONDS

SCRIPT = """
import gc
from etcdkit.cli.etcd.collector import keep_started_objects
kept = [[] for _ in range(10_000)]
keep_started_objects()
print(gc.get_freeze_count() > 10_000, gc.get_threshold())
"""


@pytest.mark.parametrize(("used", "thresholds"), [("nghttp2", (10000, 250, 100)), ("h2", (700, 10, 2))])
def test_what_exists_after_the_start_is_never_walked_again(used, thresholds, monkeypatch) -> None:
    monkeypatch.setenv("ETCDKIT_HTTP2", used)

    done = subprocess.run(
        [sys.executable, "-c", SCRIPT], capture_output=True, text=True, check=True, timeout=PATIENCE_SECONDS
    )

    assert done.stdout == f"True {thresholds}\n"


@pytest.mark.medium
def test_the_imports_of_the_program_are_frozen_and_the_collector_runs_after_them() -> None:
    script = """
import atexit, gc
from etcdkit.cli.programs import etcd
atexit.register(lambda: print(gc.get_freeze_count() > 10_000, gc.isenabled()))
etcd()
"""
    command = [sys.executable, "-c", script, "--version"]
    done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=PATIENCE_SECONDS)

    assert done.stdout.endswith("\nTrue True\n")
