"""Runs etcdctl as a process. A cluster of the harness has the method `ctl`, which adds its certificate and password."""

import subprocess

from tests.support.harness import clean_environment
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

PATIENT_COMMAND = f"--command-timeout={PATIENCE_SECONDS}s"
PATIENT_DIAL = f"--dial-timeout={PATIENCE_SECONDS}s"


def ctl(endpoints, *words, program=None, stdin=None, environment=None, cwd=None):
    """Run our etcdctl, or the command `program`, and return the completed process. `endpoints` may be None."""
    flags = [] if endpoints is None else [f"--endpoints={endpoints}"]
    return subprocess.run(
        [*(program or [ours_binary("etcdctl")]), *flags, *words],
        input=stdin,
        env=clean_environment(environment),
        cwd=cwd,
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )


def real_ctl(endpoints, *words, stdin=None):
    """Return what upstream's etcdctl prints for a command that must succeed."""
    done = ctl(endpoints, PATIENT_DIAL, PATIENT_COMMAND, *words, program=[reference_binary("etcdctl")], stdin=stdin)
    assert done.returncode == 0, done.stderr
    return done.stdout
