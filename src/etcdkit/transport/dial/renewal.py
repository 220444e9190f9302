"""Lets the connections of the Python client and of etcdctl use renewed certificate, key and CA files.

    files = ClientFiles(ca=ca, cert=cert, key=key, warn=warn)
    context = make(files.first)
    files.follow(context, make)

`from_files` has the rules, which members follow too. Besides, a pipe is read only once. So is a descriptor's path:
after a `close`, its number belongs to another file. And a certificate can be renewed for a key whose file is out of
reach by now: a program may have deleted that, or dropped its privileges.
"""

import os
import re
import ssl
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from etcdkit.base.certificates.pem import PEM_BYTES_MAX, PemFile, check_encoding, read_blocks, read_pem
from etcdkit.base.host.forks import fork_lock
from etcdkit.transport.dial.context import set_successor
from etcdkit.transport.dial.from_files import FromFiles, TlsFilesError
from etcdkit.transport.dial.reasons import handshake_reason

_DESCRIPTOR: Final = re.compile(r"/dev/stdin|/(dev|proc/[^/]+)/fd/\d+")


class ClientPems(NamedTuple):
    """None for a file that was not given."""

    cert: PemFile | None
    key: PemFile | None
    authorities: PemFile | None


type _Pems = tuple[PemFile | None, ...]


class ClientFiles:
    def __init__(self, *, ca: str, cert: str, key: str, warn: Callable[[str], None]) -> None:
        """Read the files. Raise OSError."""

        def report(error: Exception) -> None:
            warn(f"cannot use a changed TLS file, so the last good one stays in use: {error}")

        self._make: Callable[[ClientPems], ssl.SSLContext | None]
        self._pair: _Files = _Files((cert, key), lambda new: self._make(ClientPems(*new, *self._cas.last)), report)
        self._cas: _Files = _Files((ca,), lambda new: self._make(ClientPems(*self._pair.last, *new)), report)
        self.first = self._get()

    def follow(self, context: ssl.SSLContext, make: Callable[[ClientPems], ssl.SSLContext]) -> None:
        """After a change, `make` replaces `context` for new connections. It may raise OSError, and must not prompt."""

        @lru_cache(maxsize=2)  # the context that has checked the changed files is then used
        def make_successor(contents: ClientPems) -> ssl.SSLContext | None:
            if contents == self.first:
                return None
            with fork_lock():  # it loads certificates
                return make(contents)

        self._make = make_successor
        set_successor(context, lambda: make_successor(self._get()))

    def _get(self) -> ClientPems:
        return ClientPems(*self._pair.get(), *self._cas.get())


class _Files(FromFiles[_Pems]):
    """Files that are replaced only together. `check` gets changed contents, and raises OSError if they are unusable."""

    def __init__(self, given: Sequence[str], check: Callable[[_Pems], object], warn: Callable[[Exception], None]):
        super().__init__([_find_lasting_path(path) for path in given], self._read, warn)
        self._given = given
        self._check = check

    @property
    def last(self) -> _Pems:
        assert self.value is not None
        return self.value

    def _read(self) -> _Pems:
        if (old := self.value) is None:
            return tuple(read_pem(path) if path else None for path in self._given)
        new, unreachable = self._read_reachable(old)
        if unreachable and _list_contents(new) == _list_contents(old):
            raise unreachable
        try:
            self._check(new)
        except OSError as error:
            if unreachable:
                raise unreachable from None
            paths = ", ".join(str(file.path) for file in new if file)
            # OpenSSL gives no reason if it cannot decode a block.
            reason = handshake_reason(error) if getattr(error, "reason", None) else "malformed, or has another password"
            raise TlsFilesError(f"{paths}: {reason}") from None
        return new

    def _read_reachable(self, old: _Pems) -> tuple[_Pems, OSError | None]:
        """Return the contents, with the old one for a file that is missing or forbidden, and that file's error."""
        new, unreachable = list(old), None
        for number, path in enumerate(self._paths):
            try:
                new[number] = _read_complete(path) if path else old[number]
            except (FileNotFoundError, PermissionError) as error:
                unreachable = error
        return tuple(new), unreachable


def _list_contents(files: _Pems) -> list[bytes]:
    return [file.content for file in files if file]


def _find_lasting_path(path: str) -> str:
    """Return the path for later reads; empty if the file cannot be read again."""
    if not os.path.isfile(path) or _DESCRIPTOR.fullmatch(os.fsdecode(path)):
        return ""
    # A daemon changes its directory later. Links stay unresolved, because Kubernetes swaps them.
    return path if os.path.isabs(path) else os.path.join(os.getcwd(), os.fsdecode(path))


def _read_complete(path: str) -> PemFile:
    with open(path, "rb") as file:
        content = file.read(PEM_BYTES_MAX)
    check_encoding(content, path)
    blocks = read_blocks(content)
    if not blocks or blocks[-1] is None:
        raise TlsFilesError(f"{path}: the PEM data is missing or incomplete")
    return PemFile(path, b"".join(block for block in blocks if block))
