"""Finds the etcd that the pytest plugin starts in an environment without the libraries of a server.

The line `etcd:` in pytest's header names the program. Without the extra `server`, the environment's own `etcd` and
`etcdutl` run the next program of their name on the PATH. If `lmdb` is installed, the extra counts as incomplete, and
they fail instead.
"""

import functools
import os
import re
import signal
import subprocess
import sys
from dataclasses import dataclass
from typing import Final

from etcdkit.cli.programs import TRIED_VARIABLE, list_on_path
from etcdkit.embed.libraries import lacks_server_libraries

# Only ends a program that hangs.
VERSION_SECONDS: Final = 60.0


@dataclass(frozen=True, slots=True)
class InstalledEtcd:
    path: str
    title: str  # such as "upstream etcd 3.5.1"


def needs_another_etcd() -> bool:
    """Return whether this environment lacks the extra `server`, and could start another program instead."""
    return sys.platform != "win32" and lacks_server_libraries()


@functools.cache
def find_on_path() -> InstalledEtcd | None:
    """Return the first `etcd` on the PATH that runs. This environment's own comes first there, and does not run."""
    for path in list_on_path("etcd"):
        if title := _read_title(path):
            return InstalledEtcd(path, title)
    return None


def _read_title(path: str) -> str:
    """Return what the program says that it is; empty if it is no etcd, or fails."""
    # As for a member: a variable such as ETCD_VERSION would be taken for a flag.
    environment = {name: text for name, text in os.environ.items() if not name.startswith("ETCD_")}
    # An `etcd` without its libraries must not answer for the next one.
    environment[TRIED_VARIABLE] = os.pathsep.join(map(os.path.realpath, list_on_path("etcd")))
    try:
        with subprocess.Popen(
            [path, "--version"],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env=environment,
            start_new_session=True,
        ) as process:
            try:
                printed = process.communicate(timeout=VERSION_SECONDS)[0].decode(errors="replace")
            except BaseException:
                # A script that ignores its arguments has started a member.
                os.killpg(process.pid, signal.SIGKILL)
                raise
    except OSError, subprocess.SubprocessError:
        return ""
    if process.returncode:
        return ""
    if release := re.search(r"^etcdkit release: (\S+)", printed, re.MULTILINE):
        return f"etcdkit {release[1]}"
    version = re.search(r"^etcd Version: (\S+)", printed, re.MULTILINE)
    return f"upstream etcd {version[1]}" if version else ""
