"""The CPU time of a member's child counts at every moment of its life."""

import os
import subprocess
import sys

import pytest

from benchmarks.children import Children
from benchmarks.process import cpu_seconds_of


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_a_child_that_has_ended_is_found_until_it_is_reaped():
    children = Children()
    with subprocess.Popen([sys.executable, "-c", ""]) as child:
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
        assert child.pid in children.find_all(os.getpid()) and cpu_seconds_of(child.pid) > 0
    assert child.pid not in children.find_all(os.getpid())
