"""The machines of docs/deploy/two-sites.md. Each has its own network, folder and certificate, and one open shell."""

import re
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.support.certificates import Authority
from tests.support.harness import clean_environment
from tests.support.hosts.hosts import Hosts
from tests.support.hosts.installation import PATIENT
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import REPOSITORY

PAGE = REPOSITORY / "docs/deploy/two-sites.md"
FIRST_SITE = ("a1", "a2", "a3")
ADDRESSES = {
    "a1": "192.168.1.1",
    "a2": "192.168.1.2",
    "a3": "192.168.1.3",
    "b1": "192.168.2.1",
    "client": "192.168.3.1",
}
PASSWORD = "secret"
# All processes of a machine end with its shell.
SHELL = ("unshare", "--pid", "--fork", "--kill-child", "bash")


def read_steps(heading):
    """Return the machines and the text of each `sh` block between this heading and the next one."""
    [section] = [each for each in re.split(r"\n\n(?=##+ )", PAGE.read_text()) if each.startswith(f"{heading}\n")]
    named = {"every machine": list(ADDRESSES), "a client": ["client"]}
    blocks = re.findall(r"^```sh\n# on (.*)\n((?s:.*?))^```$", section, re.MULTILINE)
    assert len(blocks) == section.count("```sh") > 0
    return [(named.get(where, where.split(", ")), text) for where, text in blocks]


class Machine:
    def __init__(self, way, folder, environment):
        self.folder = folder
        self._shell = subprocess.Popen([*way, *SHELL], stdin=subprocess.PIPE, cwd=folder, env=environment, text=True)

    def read(self, name):
        """Return the complete lines of a file."""
        path = self.folder / name
        text = path.read_text() if path.exists() else ""
        return text[: text.rfind("\n") + 1]

    def attempt(self, commands):
        """Type them; return the last one's status, and all that they printed."""
        (self.folder / "status").unlink(missing_ok=True)
        self._shell.stdin.write(f"{{ {commands}\n}} > output 2>&1 < /dev/null; echo $? > status\n")
        self._shell.stdin.flush()
        status = wait_until(
            lambda: self.read("status"),
            lambda: f"{commands}\n{self.read('output')}\n{self.read('etcd.log')[-3000:]}",
            needs=self._shell,
        )
        return int(status), self.read("output")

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
        self.type("kill -9 $!; wait $!; true")

    def close(self):
        self._shell.kill()
        self._shell.communicate(timeout=PATIENCE_SECONDS)


def follow(machines, steps):
    """Type each step on its machines; return what the last one printed."""
    return [machines[name].type(text) for names, text in steps for name in names][-1]


def _make_environment(name, folder, authority):
    pair = authority.issue(name, hosts=[ADDRESSES[name]])
    (folder / "password").write_text(PASSWORD)
    variables = {"HOST": name, "IP": ADDRESSES[name], "ETCD_BCRYPT_COST": "4", "ETCD_PEER_CLIENT_CERT_AUTH": "true"}
    for prefix in ("ETCD_", "ETCD_PEER_"):
        variables |= {f"{prefix}CERT_FILE": str(pair.cert), f"{prefix}KEY_FILE": str(pair.key)}
    for setting in ("ETCD_PEER_TRUSTED_CA_FILE", "ETCD_AUTO_JOIN_TRUSTED_CA_FILE", "ETCDCTL_CACERT"):
        variables[setting] = str(authority.cert)
    variables |= {"ETCD_AUTO_JOIN_USER": "root", "ETCD_AUTO_JOIN_PASSWORD_FILE": "password"}
    environment = clean_environment(variables | PATIENT | {"ETCDCTL_USER": f"root:{PASSWORD}"})
    environment["PATH"] = f"{ours_binary('etcd').parent}:{Path(sys.executable).parent}:{environment['PATH']}"
    return environment


@contextmanager
def open_machines(folder, launchers):
    """Yield the machines by name, after the page's first block. `launchers` has words to put before some shells."""
    authority = Authority(folder, "ca")
    with ExitStack() as stack:
        hosts = Hosts({name: [address] for name, address in ADDRESSES.items()})
        stack.callback(hosts.close)
        assert hosts.are_separate
        machines = {}
        for name in ADDRESSES:
            home = folder / name
            home.mkdir()
            way = [*launchers.get(name, ()), *hosts.on(name)]
            machines[name] = Machine(way, home, _make_environment(name, home, authority))
            stack.callback(machines[name].close)
        follow(machines, read_steps("# Two sites"))
        yield machines
