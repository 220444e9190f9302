"""The program that members of a test run, with its flags and its certificate."""

import os
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from etcdkit.throwaway.certificates import Certificates
from etcdkit.throwaway.process import OURS

# Files of a test need not survive a power failure, and a process that is killed loses nothing that it has written.
_OUR_FLAGS: Final = ("--unsafe-no-fsync",)
# Passwords of tests need no protection that takes a tenth of a second each.
_FLAGS: Final = ("--bcrypt-cost=4",)


@dataclass(frozen=True, slots=True, kw_only=True)
class Program:
    """The same for all members of a cluster."""

    executable: str = ""  # Empty: ours. Otherwise the path of another etcd.
    flags: Sequence[str] = ()
    certificates: Certificates | None = None  # None: without TLS.

    @property
    def scheme(self) -> str:
        return "https" if self.certificates else "http"

    @property
    def ca(self) -> str:
        """The file with the authority that has signed the members' certificate; empty without TLS."""
        return str(self.certificates.ca) if self.certificates else ""

    def command(self, flags: Sequence[str]) -> list[str]:
        """Return the command line of one member. The flags of the test come last, so they win."""
        start = [os.path.abspath(self.executable)] if self.executable else [OURS, *_OUR_FLAGS]
        tls = self.certificates.flags if self.certificates else []
        return [*start, *_FLAGS, *flags, *tls, *self.flags]
