"""A member as a service manager starts it: a program with an environment, no root, no working directory of its own."""

import configparser
import select
import shlex
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import REPOSITORY

UNIT: Final = REPOSITORY / "contrib/systemd/etcd.service"
_CREDENTIALS: Final = struct.Struct("3i")  # pid, user, group: struct ucred


def read_unit() -> configparser.SectionProxy:
    """Return what stands below [Service] in contrib's unit."""
    unit = configparser.ConfigParser(interpolation=None, strict=False)
    unit.optionxform = str  # type: ignore[assignment,method-assign]
    unit.read_string(UNIT.read_text().replace("\\\n", " "))
    return unit["Service"]


def read_variables(text: str) -> dict[str, str]:
    """Return the variables of an EnvironmentFile= or of a line Environment=."""
    return dict(item.split("=", 1) for item in shlex.split(text, comments=True))


def loopback(variables: Mapping[str, str]) -> dict[str, str]:
    """Return `variables`, and those for free ports on loopback."""
    client, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
    return {
        "ETCD_LISTEN_CLIENT_URLS": client,
        "ETCD_ADVERTISE_CLIENT_URLS": client,
        "ETCD_LISTEN_PEER_URLS": peer,
        "ETCD_INITIAL_ADVERTISE_PEER_URLS": peer,
        "ETCD_INITIAL_CLUSTER": f"default={peer}",
        **variables,
    }


class Service:
    """One start of a program, as `Type=notify` has it. Its output is `member.log` in `folder`."""

    def __init__(self, command: Sequence[str], environment: Mapping[str, str], folder: Path) -> None:
        address = folder / "notify"
        address.unlink(missing_ok=True)
        self._receiver = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._receiver.bind(str(address))
        self._receiver.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        self.log_path = folder / "member.log"
        with self.log_path.open("wb") as log:
            self.process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd="/",
                env={**environment, "NOTIFY_SOCKET": str(address)},
            )

    def wait_until_ready(self) -> None:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while (message := self._receive(deadline)) != b"READY=1":
            assert message.startswith((b"EXTEND_TIMEOUT_USEC=", b"STATUS=")), message  # it waits for its peers

    def _receive(self, deadline: float) -> bytes:
        while not select.select([self._receiver], [], [], 0.1)[0]:
            ended = self.process.poll() is not None
            assert not ended and time.monotonic() < deadline, f"it does not serve:\n{self.log_path.read_text()[-2000:]}"
        message, ancillary, _, _ = self._receiver.recvmsg(1000, socket.CMSG_SPACE(_CREDENTIALS.size))
        # systemd listens to the main process alone (NotifyAccess=main).
        assert _CREDENTIALS.unpack(ancillary[0][2])[0] == self.process.pid
        return message

    def wait_until_ended(self) -> tuple[int, str]:
        """Return the exit code, and what it wrote."""
        return self.process.wait(PATIENCE_SECONDS), self.log_path.read_text()

    def stop(self) -> None:
        """End it by SIGTERM, as managers do, and expect it to end by that."""
        self.process.terminate()
        assert self.process.wait(PATIENCE_SECONDS) in (0, -signal.SIGTERM)

    def close(self) -> None:
        """Leave nothing behind, whatever happened."""
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait(PATIENCE_SECONDS)
        self._receiver.close()


@contextmanager
def started(command: Sequence[str], environment: Mapping[str, str], folder: Path) -> Iterator[Service]:
    """Start a member, wait until it notifies, and stop it at the end."""
    service = Service(command, environment, folder)
    try:
        service.wait_until_ready()
        yield service
        service.stop()
    finally:
        service.close()
