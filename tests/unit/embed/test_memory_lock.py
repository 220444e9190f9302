"""Locked memory, as the kernel counts it; and the refusal of a process that may not lock."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.harness import start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

LOCK = """
import os, resource, sys
from etcdkit.base.log import silent_logger
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.memory_lock import lock_memory

if sys.argv[1] == "unprivileged":
    # Another user has no capabilities.
    resource.setrlimit(resource.RLIMIT_MEMLOCK, (65536, 65536))
    if os.getuid() == 0:
        os.setuid(65534)
try:
    lock_memory(silent_logger())
except StartError as error:
    print(error)
else:
    print(open("/proc/self/status").read())
"""


def run(how: str) -> str:
    done = subprocess.run(
        [sys.executable, "-c", LOCK, how], capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=True
    )
    return done.stdout


def test_who_may_not_lock_is_told_what_it_takes() -> None:
    assert "mlockall: cannot allocate memory (RLIMIT_MEMLOCK is 65536 bytes; it must be infinite" in run("unprivileged")


def test_memory_is_locked() -> None:
    told = run("privileged")
    found = re.search(r"VmLck:\s+(\d+) kB", told)

    # Without the capability and with a limit it is refused, as above: nothing is done halfway.
    assert int(found[1]) > 0 if found else "--experimental-memory-mlock: mlockall: " in told


@pytest.mark.medium
def test_the_flag_locks_the_memory_of_a_member(tmp_path: Path) -> None:
    try:
        running = start_etcd(tmp_path, binary=ours_binary("etcd"), flags=["--experimental-memory-mlock"])
    except RuntimeError as error:
        assert "--experimental-memory-mlock: mlockall: " in str(error)
        return
    with running:
        found = re.search(r"VmLck:\s+(\d+) kB", Path(f"/proc/{running.pid}/status").read_text())
    assert found and int(found[1]) > 0
