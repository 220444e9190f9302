"""Lets the connections of the Python client and of etcdctl use renewed certificate, key and CA files.

    files = ClientFiles(ca=ca, cert=cert, key=key, warn=warn)
    context = make(files.first)
    files.follow(context, make)

Rules
  * A context in use is never changed, because a CA could not be removed from it. Changed files lead to a new one.
  * If a file is missing, half written or not usable, the last good one stays in use. The CA file and the key pair
    count separately: a broken key does not keep a removed CA trusted.
  * A pipe is read only once. So is a descriptor's path: after a `close`, its number belongs to another file.
  * There is no lock, as in `from_files`.
"""

import os
import re
import ssl
from collections.abc import Callable
from functools import partial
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


class ClientFiles:
    def __init__(self, *, ca: str, cert: str, key: str, warn: Callable[[str], None]) -> None:
        """Read the files. Raise OSError."""
        self._warn = warn
        self._files = [_File(path, self._report) if path else None for path in (cert, key, ca)]
        self.first = self._read()
        self._in_use: tuple[ClientPems, ssl.SSLContext | None] = (self.first, None)
        self._refused: ClientPems | None = None

    def follow(self, context: ssl.SSLContext, make: Callable[[ClientPems], ssl.SSLContext]) -> None:
        """After a change, `make` replaces `context` for new connections. It may raise OSError, and must not prompt."""
        set_successor(context, partial(self._find_successor, make))

    def _find_successor(self, make: Callable[[ClientPems], ssl.SSLContext]) -> ssl.SSLContext | None:
        old, context = self._in_use
        new = self._read()
        if new == old:
            return context
        only_cas, only_pair = old._replace(authorities=new.authorities), new._replace(authorities=old.authorities)
        for contents in dict.fromkeys(each for each in (new, only_cas, only_pair) if each != old):
            try:
                with fork_lock():  # it loads certificates
                    context = make(contents)
            except OSError as error:
                self._refuse(new, old, error)
            else:
                self._in_use = contents, context
                break
        return context

    def _read(self) -> ClientPems:
        return ClientPems(*(file.get() if file else None for file in self._files))

    def _refuse(self, new: ClientPems, old: ClientPems, error: OSError) -> None:
        if new == self._refused:
            return
        self._refused = new
        paths = ", ".join(str(file.path) for file in new if file and file not in old)
        # OpenSSL gives no reason if it cannot decode a block.
        reason = handshake_reason(error) if getattr(error, "reason", None) else "malformed, or has another password"
        self._report(f"{paths}: {reason}")

    def _report(self, cause: object) -> None:
        self._warn(f"cannot use a changed TLS file, so the last good one stays in use: {cause}")


class _File:
    """The last complete content of one file."""

    def __init__(self, path: str, warn: Callable[[Exception], None]) -> None:
        self._given = path
        # A daemon changes its directory later. Links stay unresolved, because Kubernetes swaps them.
        self._path = path if os.path.isabs(path) else os.path.join(os.getcwd(), os.fsdecode(path))
        can_reload = os.path.isfile(path) and not _DESCRIPTOR.fullmatch(os.fsdecode(path))
        self._content: FromFiles[PemFile] = FromFiles([self._path] if can_reload else [], self._read, warn)

    def get(self) -> PemFile:
        return self._content.get()

    def _read(self) -> PemFile:
        if self._content.value is None:
            return read_pem(self._given)
        with open(self._path, "rb") as file:
            content = file.read(PEM_BYTES_MAX)
        check_encoding(content, self._path)
        blocks = read_blocks(content)
        if not blocks or blocks[-1] is None:
            raise TlsFilesError(f"{self._path}: the PEM data is missing or incomplete")
        return PemFile(self._path, b"".join(block for block in blocks if block))
