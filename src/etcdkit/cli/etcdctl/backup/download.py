"""The download of a member's database: into a file of one's own, with the log lines of etcd's client.

Upstream: client/v3/snapshot, client/v3/maintenance.go.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import closing
from typing import TYPE_CHECKING, BinaryIO, Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.go_text import human_bytes
from etcdkit.cli.common.exits import INTERRUPTED, Exit
from etcdkit.cli.etcdctl.session import Session

if TYPE_CHECKING:
    from etcdkit.pb import rpc_pb2 as rpc

# The file contains all keys and the password hashes of all users.
FILE_MODE: Final = 0o600
# bbolt writes whole pages, so the size shows whether the SHA-256 of the data follows at the end.
SECTOR_BYTES: Final = 512
DIGEST_BYTES: Final = 32


def download(session: Session, endpoint: str, part: str, open_seconds: float | None = None) -> str:
    """Write a member's database to the file `part`, and sync it. Raise Exit; then there is no such file.

    `open_seconds`: how long the member is waited for; by default for ever, as in etcd.
    Return the storage version that the member reports; members before 3.6 may report none.
    """
    try:
        descriptor = os.open(part, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, FILE_MODE)
    except OSError as error:
        reason = f"open {part}: {(error.strerror or '').lower()}"
        raise Exit(INTERRUPTED, f"could not open {part} ({reason})") from None
    log_step(session, "created temporary db file", 68, {"path": part})
    try:
        with open(descriptor, "wb") as file, closing(session.new_client([endpoint])) as client:
            return _receive(session, endpoint, file, client.maintenance.snapshot(open_seconds))
    except (Exit, OSError) as error:
        os.unlink(part)
        raise error if isinstance(error, Exit) else Exit(INTERRUPTED, f"{part}: {error.strerror}") from None


def _receive(session: Session, endpoint: str, file: BinaryIO, stream: Iterator[rpc.SnapshotResponse]) -> str:
    started = time.monotonic()
    size = 0
    version = ""
    try:
        response = next(stream, None)
        _log_opened(session, endpoint)
        while response is not None:
            size += file.write(response.blob)
            version = response.version or version
            response = next(stream, None)
    except (EtcdError, OSError) as error:
        if size == 0:
            _log_opened(session, endpoint)
        text = "failed to receive from snapshot stream; closing"
        log_step(session, text, 221, {"error": str(error)}, maintenance=True, level="warn")
        raise Exit(INTERRUPTED, str(error)) from None
    log_step(session, "completed snapshot read; closing", 219, {}, maintenance=True)
    file.flush()
    os.fsync(file.fileno())
    if size % SECTOR_BYTES != DIGEST_BYTES:
        raise Exit(INTERRUPTED, f"sha256 checksum not found [bytes: {size}]")
    took = _human_time(time.monotonic() - started)
    log_step(session, "fetched snapshot", 91, {"endpoint": endpoint, "size": human_bytes(size), "took": took})
    return version


def _log_opened(session: Session, endpoint: str) -> None:
    log_step(session, "opened snapshot stream; downloading", 211, {}, maintenance=True)
    log_step(session, "fetching snapshot", 76, {"endpoint": endpoint})


def _human_time(seconds: float) -> str:
    """Return a duration in the words of go-humanize."""
    whole = int(seconds)
    if whole < 1:
        return "now"
    for unit_seconds, unit in ((3600, "hour"), (60, "minute"), (1, "second")):
        if whole >= unit_seconds:
            amount = whole // unit_seconds
            return f"{amount} {unit}{'s' if amount > 1 else ''} ago"
    return "now"


def log_step(
    session: Session,
    message: str,
    line: int,
    fields: dict[str, object],
    *,
    maintenance: bool = False,
    level: str = "info",
) -> None:
    """Print a line of etcd's log; `line` is the place in its source."""
    from etcdkit.cli.common.zap import log_line

    source = "v3/maintenance.go" if maintenance else "snapshot/v3_snapshot.go"
    logger = "client" if maintenance else ""
    session.print_error(log_line(level, message, caller=f"{source}:{line}", logger=logger, fields=fields))
