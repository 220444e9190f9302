"""How commands end."""

import subprocess
import sys

from etcdkit.cli.etcdctl2.client import ClientError, ClusterUnavailable
from etcdkit.cli.etcdctl2.exits import plain_line, server_error_line


def test_what_all_endpoints_said_is_told_twice() -> None:
    failure = server_error_line(ClusterUnavailable([ClientError("one"), ClientError("two")]))
    summary = "client: etcd cluster is unavailable or misconfigured; error #0: one\n; error #1: two\n"
    assert (failure.code, failure.text) == (4, f"Error:  {summary}\nerror #0: one\nerror #1: two\n\n")
    assert plain_line(ClientError("one")).text == "one\n"


def test_an_interrupt_ends_a_watch_well() -> None:
    code = (
        "import os, signal\nfrom etcdkit.cli.etcdctl2.exits import end_well_when_interrupted\n"
        "end_well_when_interrupted()\nos.kill(os.getpid(), signal.SIGINT)\nsignal.pause()"
    )
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0
