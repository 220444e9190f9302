"""Hosts on one network, on this machine: each has its own addresses and all its ports, as separate machines have.

    host --- eth0 --+
    host --- eth0 --+-- bridge              each line ends in a network namespace of its own
    host --- eth0 --+

Where network namespaces are not allowed, all hosts share this machine's loopback: 192.168.10.5 is 127.168.10.5, and
what that host calls 127.0.0.1 or 0.0.0.0 is 127.0.0.5. Output then shows other addresses and ids.
"""

import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from typing import Final

from tests.support.patience import PATIENCE_SECONDS

NEW_USER: Final = ("unshare", "--user", "--map-root-user", "--net")
# Says that the namespace is there, and holds it until its standard input closes: at the latest when the test ends.
HOLD: Final = ("sh", "-c", "echo; read wait")


class Hosts:
    """`addresses`: of each host by its name, all in 192.168.0.0/16."""

    def __init__(self, addresses: Mapping[str, Sequence[str]]) -> None:
        self.names = list(addresses)
        self.are_separate = False
        self._addresses = addresses
        self._holders: list[subprocess.Popen[bytes]] = []
        self._ways: dict[str, Sequence[str]] = {
            name: ["env", self.translate(name, "ETCDCTL_ENDPOINTS=http://127.0.0.1:2379")] for name in addresses
        }
        if shutil.which("unshare") is not None and _succeeds([*NEW_USER, "true"]):
            self.are_separate = True
            try:
                self._connect()
            except BaseException:
                self.close()
                raise

    def _connect(self) -> None:
        switch = self._hold(NEW_USER)
        _run(switch, "ip link add name switch type bridge && ip link set switch up")
        for number, (name, addresses) in enumerate(self._addresses.items()):
            host = self._ways[name] = self._hold([*switch, "unshare", "--net"])
            pid, port = self._holders[-1].pid, f"port{number}"
            _run(switch, f"ip link add name {port} type veth peer name eth0 netns {pid}")
            _run(switch, f"ip link set {port} master switch up")
            _run(host, "ip link set lo up; ip link set eth0 up")
            for address in addresses:
                _run(host, f"ip address add {address}/16 dev eth0")

    def _hold(self, command: Sequence[str]) -> Sequence[str]:
        """Make a namespace; return what to put before a command that is to run inside."""
        holder = subprocess.Popen([*command, *HOLD], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._holders.append(holder)
        assert holder.stdout is not None and holder.stdout.readline() == b"\n"
        return ["nsenter", f"--target={holder.pid}", "--user", "--net", "--preserve-credentials"]

    def on(self, name: str) -> Sequence[str]:
        """Return what to put before a command that is to run on this host."""
        return self._ways[name]

    def from_another(self, name: str) -> Sequence[str]:
        """Return the same for a command that another host runs: it is in the user namespace already."""
        return [word for word in self._ways[name] if word != "--user"]

    def translate(self, name: str, text: str) -> str:
        """Return `text` with the addresses that this host has here."""
        if self.are_separate:
            return text
        own = self._addresses[name][0].rpartition(".")[2]
        text = re.sub(r"\b(0\.0\.0\.0|127\.0\.0\.1)\b", f"127.0.0.{own}", text)
        return re.sub(r"\b192(?=\.168\.\d+\.\d+\b)", "127", text)

    def close(self) -> None:
        for holder in reversed(self._holders):
            holder.communicate(timeout=PATIENCE_SECONDS)


def _succeeds(command: Sequence[str]) -> bool:
    return subprocess.run(command, capture_output=True, timeout=PATIENCE_SECONDS, check=False).returncode == 0


def _run(host: Sequence[str], script: str) -> None:
    subprocess.run([*host, "sh", "-c", script], check=True, timeout=PATIENCE_SECONDS)
