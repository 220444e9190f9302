"""The machines of the pages production.md and two-sites.md. Each has its own network and files, and one open shell.

The pages' commands are typed as they stand, with these exceptions: system paths lie in the machine's folder, all users
are the caller, systemctl.sh stands in for systemd, and this environment stands in for the one that pip would fill.
"""

import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from tests.support.harness import clean_environment
from tests.support.hosts.hosts import Hosts
from tests.support.hosts.installation import PATIENT
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import REPOSITORY

MEMBERS = ("m1", "m2", "m3")
ADDRESSES = {"m1": "10.0.0.1", "m2": "10.0.0.2", "m3": "10.0.0.3", "b1": "10.0.1.1", "your machine": "10.0.2.1"}
# All processes of a machine end with its shell.
SHELL = ("unshare", "--pid", "--fork", "--kill-child", "bash")
SYSTEM_PATH = re.compile(r"(?<![\w./-])/(?=(etc|opt|usr|var)/)")
OWNERS = {"-g etcd ": "-g 0 ", " etcd: ": " 0:0 "}


class Step(NamedTuple):
    names: list[str]
    text: str


def read_steps(page, heading):
    """Return the blocks between this heading and the next one. An `ini` block adds to the member's settings."""
    sections = re.split(r"\n\n(?=##+ )", (REPOSITORY / f"docs/deploy/{page}.md").read_text())
    [section] = [each for each in sections if each.startswith(f"{heading}\n")]
    blocks = re.findall(r"^```(sh|ini)\n# on (.*)\n((?s:.*?))^```$", section, re.MULTILINE)
    assert len(blocks) == section.count("```") // 2 > 0
    return [
        Step(where.split(", "), text if language == "sh" else f"cat >> /etc/etcd/etcd.conf <<END\n{text}END\n")
        for language, where, text in blocks
    ]


[CERTIFY] = read_steps("production", "## 1. Create the certificates and the password")
_, INSTALL = read_steps("production", "## 2. Install")
SECRETS, SETTINGS = read_steps("production", "## 3. Configure")
[START] = read_steps("production", "## 4. Start")
CONTEXT, CONNECT = read_steps("production", "## 5. Connect")
[BACK_UP] = read_steps("production", "## 6. Back up")


class Machine:
    def __init__(self, way, folder):
        self.folder = folder
        for path in ("etc/systemd/system", "opt", "usr/local/bin", "var/lib", "stand-ins"):
            (folder / path).mkdir(parents=True)
        (folder / "stand-ins/systemctl").symlink_to(Path(__file__).with_name("systemctl.sh"))
        (folder / "stand-ins/systemd-sysusers").symlink_to(shutil.which("true"))
        (folder / "stand-ins/python").write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
        (folder / "stand-ins/python").chmod(0o755)
        environment = clean_environment({"HOME": str(folder), "ROOT": str(folder), "ETCD_BCRYPT_COST": "4"})
        environment["PATH"] = f"{folder}/stand-ins:{folder}/usr/local/bin:{environment['PATH']}"
        self._shell = subprocess.Popen([*way, *SHELL], stdin=subprocess.PIPE, cwd=folder, env=environment, text=True)

    def read(self, name):
        """Return the complete lines of a file."""
        path = self.folder / name
        text = path.read_text() if path.exists() else ""
        return text[: text.rfind("\n") + 1]

    def attempt(self, commands):
        """Type them; return a status that is 0 only if none has failed, and all that they printed."""
        commands = SYSTEM_PATH.sub("$ROOT/", commands)
        for owner, caller in OWNERS.items():
            commands = commands.replace(owner, caller)
        (self.folder / "status").unlink(missing_ok=True)
        self._shell.stdin.write(
            f"failed=0; trap failed=1 ERR; {{ {commands}\n}} > ~/output 2>&1 < /dev/null\n"
            "echo $(($? + failed)) > ~/status; cd\n"
        )
        self._shell.stdin.flush()
        status = wait_until(
            lambda: self.read("status"),
            lambda: f"{commands}\n{self.read('output')}\n{self.read('etcd.log')[-3000:]}",
            needs=self._shell,
        )
        return int(status), (self.folder / "output").read_text()

    def type(self, commands):
        status, output = self.attempt(commands)
        assert status == 0, f"{commands}\n{output}"
        return output

    def retry(self, commands):
        """Type them until they succeed."""
        wait_until(
            lambda: self.attempt(commands)[0] == 0, lambda: f"{commands}\n{self.read('output')}", pause_seconds=0.5
        )
        return self.read("output")

    def kill_member(self):
        self.type("systemctl kill etcd --signal=KILL")

    def close(self):
        self._shell.kill()
        self._shell.communicate(timeout=PATIENCE_SECONDS)


def follow(machines, *steps):
    """Type each step on all its machines at once; return what the last one printed."""
    with ThreadPoolExecutor() as pool:
        for names, text in steps:
            outputs = list(pool.map(Machine.type, [machines[name] for name in names], [text] * len(names)))
    return outputs[-1]


def copy_secrets(machines, host):
    shutil.copytree(machines["your machine"].folder / host, machines[host].folder, dirs_exist_ok=True)


def prepare_host(machines, host, name):
    """Follow steps 2 and 3."""
    copy_secrets(machines, host)
    shutil.copytree(REPOSITORY / "contrib/systemd", machines[host].folder, dirs_exist_ok=True)
    (machines[host].folder / "environment").symlink_to(ours_binary("etcd").parents[1])
    patience = " ".join(f"{variable}={value}" for variable, value in PATIENT.items())
    machines[host].type(f"new=~/environment NAME={name} IP={ADDRESSES[host]}; export {patience}")
    machines[host].type(INSTALL.text + SECRETS.text + SETTINGS.text)


@contextmanager
def open_machines(folder, launchers):
    """Yield the machines by name, ready for step 4. `launchers` has words to put before some shells."""
    with ExitStack() as stack:
        hosts = Hosts({name: [address] for name, address in ADDRESSES.items()})
        stack.callback(hosts.close)
        assert hosts.are_separate
        machines = {}
        for name in ADDRESSES:
            machines[name] = Machine([*launchers.get(name, ()), *hosts.on(name)], folder / name.replace(" ", "-"))
            stack.callback(machines[name].close)
        (machines["your machine"].folder / "usr/local/bin/etcdctl").symlink_to(ours_binary("etcdctl"))
        follow(machines, CERTIFY, CONTEXT)
        patience = "".join(f'{kind}-timeout = "{PATIENCE_SECONDS}s"\n' for kind in ("dial", "command"))
        machines["your machine"].type(f"echo '{patience}' >> ~/.config/etcdkit/contexts.toml")
        for host in MEMBERS:
            prepare_host(machines, host, host)
        yield machines
