"""Exit codes of etcdctl, and the exception that carries one to `main`.

Scripts test these numbers. Upstream: etcdctl/ctlv3/command/error.go of 3.4, pkg/cobrautl since 3.5.
"""

from typing import Final

from etcdkit.admin.errors import AdminError, ClusterRefused, DownloadError, FileError, InvalidDatabase
from etcdkit.base.invariant import StorageError
from etcdkit.cli.common.output import safe_message

OK: Final = 0
ERROR: Final = 1
BAD_CONNECTION: Final = 2
INVALID_INPUT: Final = 3
BAD_FEATURE: Final = 4
INTERRUPTED: Final = 5
IO: Final = 6
BAD_ARGS: Final = 128
# That of etcd's own tool if it cannot open a database: it panics.
PANICKED: Final = 2

_CODES: Final[dict[type, int]] = {
    ClusterRefused: BAD_CONNECTION,
    DownloadError: INTERRUPTED,
    FileError: IO,
    InvalidDatabase: PANICKED,
}


class Exit(AdminError):
    """End the program with `code`. A text is printed as `Error: text`; without one nothing more is printed.

    A session raises it if it cannot make a client. `etcdkit.admin` handles that like a failure of its own.
    """

    def __init__(self, code: int, text: str | None = None) -> None:
        super().__init__(text)
        self.code = code

    @property
    def text(self) -> str | None:
        return None if self.args[0] is None else str(self)


def command_text(error: Exception) -> str:
    """Return the text of an error, with flags where it names arguments of the library."""
    return (error.command_text if isinstance(error, AdminError) else "") or str(error)


def exit_of(error: AdminError | StorageError) -> Exit:
    """The text may have URLs and errors of a cluster, which must not steer the terminal."""
    if isinstance(error, Exit):
        return error
    return Exit(_CODES.get(type(error), ERROR), "\n".join(map(safe_message, command_text(error).split("\n"))))
