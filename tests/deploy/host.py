"""Runs the programs that set up and carry out the deployment tests."""

import subprocess
from pathlib import Path

from tests.support.reference import REPOSITORY

# Compiled code would add minutes to each build. `make wheel-test` tests it.
QUICK_BUILD = {"ETCDKIT_PURE": "1", "CFLAGS": "-O0"}
# Containers are stored here: /tmp may be an overlay file system, which cannot hold another one.
BUILD = REPOSITORY / "build/deploy"


def run(*command, **options):
    """Return the output of a command that must succeed. pytest shows its standard error."""
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False, **options)
    assert done.returncode == 0, done.stdout
    return done.stdout.strip()


def run_isolated(script, **options):
    """Run a script that reaches only its own loopback interface, and leaves no process or mount behind."""
    namespaces = ("unshare", "--net", "--pid", "--mount-proc", "--kill-child")
    return run(*namespaces, "bash", "-exc", f"ip link set lo up\n{script}", **options)


def provide(name):
    """Return a folder that tools/deploy.sh fills once."""
    return Path(run(REPOSITORY / "tools/deploy.sh", name))
