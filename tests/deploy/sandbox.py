"""A place for container engines, with its own namespaces, cgroups and state folders, and without a route out."""

import subprocess
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.deploy.host import BUILD, run
from tests.support.patience import wait_until

NAMESPACES = ("--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup")
CGROUPS = Path("/sys/fs/cgroup")


class Sandbox:
    def __init__(self, folder, logs, stack):
        self.folder = folder
        self.enter = folder / "enter"  # a script that runs its arguments inside, in `folder`
        self._logs = logs
        self._stack = stack

    def run(self, *command, **options):
        return run(self.enter, *command, **options)

    def succeeds(self, *command):
        return subprocess.run([self.enter, *command], capture_output=True, check=False).returncode == 0

    def start(self, program, *arguments):
        """Start a program that ends with the sandbox."""
        with (self._logs / f"{Path(program).name}.log").open("w") as log:
            process = subprocess.Popen([self.enter, program, *arguments], stdout=log, stderr=log)
        return self._stack.enter_context(process)


def make_cgroups(name, stack):
    """Yield new groups. They are below those of this process, whose limits therefore still hold."""
    if not (CGROUPS / "memory").is_dir():
        pytest.skip("the sandbox needs cgroup v1: boot with systemd.unified_cgroup_hierarchy=0")
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controller, path = line.split(":", 2)
        if controller:
            group = CGROUPS / controller.removeprefix("name=") / path.lstrip("/") / name
            group.mkdir()
            stack.callback(wait_until, lambda group=group: remove_cgroup(group), ignoring=OSError)
            for setting in ("cpuset.cpus", "cpuset.mems") if controller == "cpuset" else ():
                (group / setting).write_text((group.parent / setting).read_text())
            yield group


def remove_cgroup(group):
    for child in filter(Path.is_dir, group.iterdir()):
        remove_cgroup(child)
    group.rmdir()
    return True


@contextmanager
def sandbox(logs):
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="sandbox-", dir=BUILD)))
        join = "".join(f"echo $$ >'{group}/cgroup.procs'\n" for group in make_cgroups(folder.name, stack))
        command = ["unshare", *NAMESPACES, "--mount-proc", "--kill-child", Path(__file__).with_suffix(".sh")]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen(["sh", "-ec", f'{join}exec "$@"', "sh", *command], cwd=folder, **pipes) as outer:
            assert outer.stdout.readline() == b"ready\n"
            first = run("pgrep", "--parent", str(outer.pid))
            box = Sandbox(folder, logs, stack)
            box.enter.write_text(
                f"#!/bin/sh -e\n{join}exec nsenter --target {first} {' '.join(NAMESPACES)} "
                f"env -i -C '{folder}' HOME='{folder}' PATH='{BUILD}/node/bin:/usr/sbin:/usr/bin' \"$@\"\n"
            )
            box.enter.chmod(0o700)
            yield box
