"""Hosts on which etcd was installed as guides say: the unit, /etc/etcd/etcd.conf, and etcdctl in the PATH.

    installation.configure("etcd01", ETCD_NAME="etcd01", ...)
    installation.start("etcd01", "etcd02")                      as `systemctl start etcd` on each
    installation.type("etcd01", ["etcdctl get /a"])             `on etcd02 COMMAND` is typed here and run there

What the unit and a dialogue name below FOLDERS lies in a folder of its own for each host.
"""

import re
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from tests.support.harness import clean_environment
from tests.support.hosts.hosts import Hosts
from tests.support.hosts.installed import Service, read_unit, read_variables
from tests.support.manual.console import type_commands
from tests.support.patience import PATIENCE_SECONDS

FOLDERS: Final = re.compile(r"(?<![\w./-])/(etc|var|data)/")
INSTALLED: Final = "/opt/etcdkit/bin/etcd"
PATIENT: Final = {f"ETCDCTL_{name}_TIMEOUT": f"{PATIENCE_SECONDS}s" for name in ("COMMAND", "DIAL")}


class Installation:
    """`programs` is the folder of `etcd` and `etcdctl`; `variables` are given to every member."""

    def __init__(self, hosts: Hosts, folder: Path, programs: Path, variables: Mapping[str, str]) -> None:
        self.hosts = hosts
        self._folder = folder
        self._programs = programs
        self._variables = variables
        self._unit = read_unit()
        self._services: dict[str, Service] = {}

    def path(self, host: str, text: str) -> str:
        """Return `text` with the paths that this host has here."""
        return FOLDERS.sub(rf"{self._folder}/{host}/\1/", text)

    def configure(self, host: str, **settings: str) -> None:
        """Write the file that the unit reads."""
        path = Path(self.path(host, self._unit["EnvironmentFile"].removeprefix("-")))
        path.parent.mkdir(parents=True, exist_ok=True)
        Path(self.path(host, "/var/lib/")).mkdir(parents=True, exist_ok=True)
        path.write_text("".join(f'{name}="{value}"\n' for name, value in settings.items()))

    def begin(self, host: str, *flags: str) -> Service:
        """Start the service; `flags` are those that another unit would give."""
        file = Path(self.path(host, self._unit["EnvironmentFile"].removeprefix("-")))
        text = f"{self._unit['Environment']}\n{file.read_text()}"
        variables = read_variables(self.hosts.translate(host, self.path(host, text)))
        command = shlex.split(self._unit["ExecStart"])
        assert command[0] == INSTALLED
        command[0] = str(self._programs / "etcd")
        if host in self._services:
            self._services[host].close()
        service = self._services[host] = Service(
            [*self.hosts.on(host), *command, *flags],
            clean_environment({**self._variables, **variables}),
            self._folder / host,
        )
        return service

    def service(self, host: str) -> Service:
        """Return what was started last on this host."""
        return self._services[host]

    def start(self, *hosts: str) -> None:
        """Start the service on all, and wait until each says that it serves."""
        for service in [self.begin(host) for host in hosts]:
            service.wait_until_ready()

    def stop(self, *hosts: str) -> None:
        """Stop one after the other: a leader hands over at once if there is one who takes over."""
        for host in hosts:
            self._services[host].stop()

    def type(self, host: str, commands: Sequence[str]) -> list[str]:
        """Type commands into a shell on this host; return what each shows, errors as well."""
        ways = "".join(f'{name}) {shlex.join(self.hosts.from_another(name))} "$@" ;;\n' for name in self.hosts.names)
        environment = clean_environment(PATIENT)
        environment["PATH"] = f"{self._programs}:{environment['PATH']}"
        answers, _ = type_commands(
            [self.path(host, self.hosts.translate(host, command)) for command in commands],
            [*self.hosts.on(host), "bash", "-c"],
            self._folder / host,
            environment,
            f"exec 2>&1\non() {{ host=$1; shift; case $host in\n{ways}esac; }}\n",
        )
        return [answer.replace(f"{self._folder}/{host}", "") for answer in answers]

    def close(self) -> None:
        """End what runs, as a power cut would."""
        for service in self._services.values():
            service.close()


ETCDCTL: Final = """#!/bin/sh
[ "$ETCDCTL_API" = 2 ] && set -- --timeout={limit}s --total-timeout={limit}s "$@"
# To give both is refused.
case "$*" in *--endpoints=*) unset ETCDCTL_ENDPOINTS ;; esac
exec {program} "$@"
"""


def install(folder: Path, etcd: Path, etcdctl: Path) -> Path:
    """Return a new folder with both programs; this etcdctl does not give up when the machine is busy."""
    folder.mkdir()
    (folder / "etcd").symlink_to(etcd)
    script = folder / "etcdctl"
    script.write_text(ETCDCTL.format(limit=PATIENCE_SECONDS, program=etcdctl))
    script.chmod(0o755)
    return folder
