"""A few real power cuts, and the control that must fail. `make power` runs many."""

import os
import re
import subprocess
import sys

import pytest

from tests.power.disk import Disk, find_obstacle
from tests.support.machine import lack
from tests.support.reference import REPOSITORY

pytestmark = [pytest.mark.slow(order=5), pytest.mark.needs("cc")]


def cut_power(tmp_path, *words):
    """It runs as a program, because it enters namespaces of its own."""
    if obstacle := find_obstacle():
        lack("power-cuts", obstacle)
    command, environment = [sys.executable, "-m", "tests.power", *words], {**os.environ, "TMPDIR": str(tmp_path)}
    done = subprocess.run(command, cwd=REPOSITORY, env=environment, capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def test_members_recover_with_all_acknowledged_writes(tmp_path):
    names = ("load-single", "load-all-three", "first-start", "defragmentation", "refusal")
    code, output = cut_power(tmp_path, *names, "--cuts=2", "--sample=1")

    assert code == 0 and re.search(r"^9 cuts, . refusals, 0 failures", output, re.MULTILINE), output


def test_a_log_that_is_set_aside_on_another_disk_survives(tmp_path):
    code, output = cut_power(tmp_path, "wal-dir-repair-by-replacement", "--sample=0")

    assert code == 0 and "1 cuts, 0 refusals, 0 failures" in output, output


def test_without_syncs_acknowledged_writes_are_lost(tmp_path):
    code, output = cut_power(tmp_path, "first-start", "--sample=0", "--unsafe-no-fsync")

    # If the store has had time to commit, the member sees that its log is behind.
    assert code == 1 and re.search("has lost 1 acknowledged writes|but the log ends at index", output), output


def test_a_file_system_of_others_is_not_taken_for_the_disk(tmp_path):
    disk = Disk(tmp_path / "disk")
    descriptor = os.open(tmp_path, os.O_RDONLY)
    try:
        with pytest.raises(RuntimeError, match="is not on the loop device"):
            disk.check_own(descriptor)
    finally:
        os.close(descriptor)
