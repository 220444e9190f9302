"""The umask of the `etcd` process: its files are private, but its Unix sockets follow the umask that it inherited."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

_GROUP_AND_OTHERS: Final = 0o077

# Global, like the umask itself. None: it was not changed, as in a program that embeds a member.
_inherited: int | None = None


def make_files_private() -> None:
    """Let only the owner read the files that this process creates from now on."""
    global _inherited
    _inherited = os.umask(_GROUP_AND_OTHERS)
    os.umask(_inherited | _GROUP_AND_OTHERS)


@contextmanager
def inherited_umask() -> Iterator[None]:
    """Undo `make_files_private` in the block. That affects all threads, so keep it to one system call.

    A later chmod is no substitute: it would follow a link that another user has put in a socket's place.
    """
    if _inherited is None:
        yield
        return
    private = os.umask(_inherited)
    try:
        yield
    finally:
        os.umask(private)
