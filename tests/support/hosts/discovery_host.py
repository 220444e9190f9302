"""A host with a name server of its own, on which both etcdctl find a member by --discovery-srv.

`run_on_a_host` makes the host: a network of its own, where port 53 is free, and a resolv.conf that names it. There it
starts this module as a program, which runs each line with the real etcdctl and with ours, and prints what they say.
"""

import json
import shlex
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from tests.support.harness import clean_environment, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import REPOSITORY, reference_binary

PLAIN_PORT: Final = 12379
SECURE_PORT: Final = 12380
# The last two: whatever was started there ends with it.
MAKE_HOST: Final = (
    *("unshare", "--user", "--map-root-user", "--net", "--mount", "--pid", "--kill-child"),
    *("sh", "-c"),
)
PREPARE: Final = "ip link set lo up && mount --bind resolv.conf /etc/resolv.conf"

# Exit code, standard output and standard error.
Said = tuple[int, str, str]


def can_make_a_host() -> bool:
    """Return whether this machine allows it."""
    if shutil.which("unshare") is None:
        return False
    return subprocess.run([*MAKE_HOST, "ip link set lo up"], capture_output=True, check=False).returncode == 0


def run_on_a_host(
    folder: Path, records: Mapping[str, Sequence[str]], lines: Sequence[str], flags: Sequence[str]
) -> list[tuple[Said, Said]]:
    """Return what the real etcdctl and ours say to each line; `flags` are the member's."""
    (folder / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    scene = json.dumps([str(folder), records, lines, flags])
    command = [*MAKE_HOST, f'{PREPARE} && exec "$0" -m tests.support.hosts.discovery_host "$1"', sys.executable, scene]
    environment = clean_environment({"PYTHONPATH": str(REPOSITORY)})
    done = subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, timeout=PATIENCE_SECONDS
    )
    assert done.returncode == 0, done.stderr
    return [(tuple(theirs), tuple(ours)) for theirs, ours in json.loads(done.stdout)]


def _play(folder: str, records: Mapping[str, Sequence[str]], lines: Sequence[str], flags: Sequence[str]) -> None:
    server = [sys.executable, "-m", "tests.support.name_server", json.dumps(records)]
    with subprocess.Popen(server, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as names:
        assert names.stdout is not None and names.stdout.readline() == b"ready\n"
        with start_etcd(Path(folder), client_port=PLAIN_PORT, binary=ours_binary("etcd"), flags=flags):
            programs = reference_binary("etcdctl"), ours_binary("etcdctl")
            print(json.dumps([[_run(program, line) for program in programs] for line in lines]))


def _run(program: Path, line: str) -> Said:
    command = [str(program), *shlex.split(line)]
    done = subprocess.run(
        command, env=clean_environment(), capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False
    )
    return done.returncode, done.stdout, done.stderr


if __name__ == "__main__":
    _play(*json.loads(sys.argv[1]))
