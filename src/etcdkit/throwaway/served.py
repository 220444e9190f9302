"""Common part of a member and a cluster for tests: they start, stop, and begin again from nothing."""

import sys
import tempfile
from collections.abc import Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import Final, Self

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import EtcdError
from etcdkit.embed.libraries import advice_before
from etcdkit.throwaway.access import ROOT, Access, enable_authentication
from etcdkit.throwaway.certificates import Certificates
from etcdkit.throwaway.member import PORT_TAKEN, EtcdMember, NotStarted
from etcdkit.throwaway.program import Program
from etcdkit.throwaway.target import Target
from etcdkit.throwaway.v2_keys import delete_v2_keys

START_ATTEMPTS_MAX: Final = 5


class NotInstalled(RuntimeError):
    """A library is missing. The text is one line that says what to install."""


class Served[AnyMember: EtcdMember](Access):
    """An etcd whose processes belong to the tests. Subclasses launch its `members`."""

    def __init__(
        self, *, executable: str = "", flags: Sequence[str] = (), tls: bool = False, root_password: str = ""
    ) -> None:
        """`executable` is the path of another etcd, such as Go's; by default it is ours.

        `flags` are etcd's own, such as "--quota-backend-bytes=1000000". With `tls`, clients must trust the file `ca`.
        With a `root_password`, authentication is on, and the clients made here are root.

        Raise NotInstalled if our etcd cannot run.
        """
        # Another etcd needs none of our libraries, but it is also started by fork.
        advice = "" if executable and sys.platform != "win32" else advice_before("etcd")
        if advice:
            raise NotInstalled(advice)
        if tls and find_spec("cryptography") is None:
            raise NotInstalled("tls=True needs a library to make certificates: pip install cryptography")
        self._executable = executable
        self._flags = tuple(flags)
        self._has_tls = tls
        self._root_password = root_password
        self._folder: tempfile.TemporaryDirectory[str] | None = None
        self._program = Program()
        self.members: list[AnyMember] = []

    def __repr__(self) -> str:
        return describe(self, endpoints=[member.endpoint for member in self.members], tls=self._has_tls)

    def _launch(self, program: Program, folder: Path) -> None:
        """Make new `members`, and start their processes."""

    def start(self) -> None:
        """Start it, or those members that were killed, with their data. Return when it is ready; raise NotStarted."""
        if self.members:
            self._restart()
            return
        for attempt in range(1, START_ATTEMPTS_MAX + 1):
            try:
                self._start_new()
                return
            except BaseException as error:
                self.stop()
                # Another program may take a free port before the member does.
                is_port_taken = isinstance(error, NotStarted) and PORT_TAKEN in str(error)
                if not is_port_taken or attempt == START_ATTEMPTS_MAX:
                    raise

    def _restart(self) -> None:
        for member in self.members:
            member.launch()
        self._wait_ready()

    def _start_new(self) -> None:
        self._folder = tempfile.TemporaryDirectory(prefix="etcd-", ignore_cleanup_errors=True)
        folder = Path(self._folder.name)
        certificates = Certificates(folder) if self._has_tls else None
        self._program = Program(executable=self._executable, flags=self._flags, certificates=certificates)
        self._launch(self._program, folder)
        self._wait_ready()
        self._set_up()

    def _wait_ready(self) -> None:
        for member in self.members:
            member.wait_ready()

    def _set_up(self) -> None:
        if self._root_password:
            with Target(self.target.endpoints, ca=self._program.ca).rpc_client() as client:
                enable_authentication(client, self._root_password)

    def stop(self) -> None:
        """End it and remove its data. Idempotent."""
        # Killed, because the data is not needed; and a leader that stops cleanly would first look for a successor.
        for member in self.members:
            member.kill()
        if self._folder is not None:
            self._folder.cleanup()
        self.members, self._folder = [], None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.stop()

    @property
    def target(self) -> Target:
        """Where it is reached, and as whom."""
        if not self.members:
            raise RuntimeError("it is not running: use it in a `with` statement, or call start()")
        endpoints = [member.endpoint for member in self.members]
        user = ROOT if self._root_password else ""
        return Target(endpoints, ca=self._program.ca, user=user, password=self._root_password)

    def reset(self) -> None:
        """Delete all keys (v2, too), leases, users, roles and alarms. Revisions go on from test to test.

        Members that were killed or paused run again after this. If a test has left a password that only the test knows,
        the members start from nothing, at the same endpoints.
        """
        if not all(member.can_answer for member in self.members):
            for member in self.members:
                member.resume()
            self.start()
        try:
            super().reset()
            delete_v2_keys(self.target)
        except EtcdError:
            for member in self.members:
                member.clear()
            self._restart()
            self._set_up()
