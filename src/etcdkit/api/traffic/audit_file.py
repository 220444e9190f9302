"""The file of the audit log, and the thread that writes it. The event loop waits for it only at a stop, briefly.

Lines are dropped if too many wait, if a write fails, or if the member's own disk is nearly full.
They are counted, the member's log warns of them, and the file itself gets a line with their number as soon as it can be
written again.

Each counter is changed by one thread only, so there is no lock.

The file gets mode 0600, and a member that cannot open it does not start. After a rotation, the new file has the mode
and group of the old one. Pipes and /dev/stdout are not rotated. Lines are written within 50 ms, without a sync.
"""

import logging
import os
import queue
import stat
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from etcdkit.base.disk.space import RESERVE_BYTES, check_room
from etcdkit.base.log import log_warn
from etcdkit.base.log.output import STDERR, STDOUT, Output, StreamOutput
from etcdkit.base.log.rotation import LogRotation, RotatingFile
from etcdkit.base.throttle import Throttle

# About 100,000 lines: three seconds of a member under full load.
QUEUED_BYTES_MAX: Final = 16 << 20
CLOSE_SECONDS: Final = 1.0
RETRY_SECONDS: Final = 1.0
WARNING_SECONDS: Final = 10.0


def format_moment(unix_ms: int) -> str:
    return f"{time.strftime('%Y-%m-%dT%H:%M:%S', time.gmtime(unix_ms // 1000))}.{unix_ms % 1000:03d}Z"


class AuditFile:
    """Takes batches of lines from the event loop."""

    def __init__(
        self, path: Path, rotation: LogRotation, log: logging.Logger, data_folders: Sequence[Path] = ()
    ) -> None:
        self._path = path
        self._data_folders = data_folders
        self._rotation = rotation
        self._log = log
        self._queue: queue.SimpleQueue[tuple[bytes, int] | None] = queue.SimpleQueue()
        self._thread: threading.Thread | None = None
        # Of the event loop.
        self._added_bytes = self._added_lines = self.overflowed_lines = self._warned_lines = 0
        self._throttle = Throttle(WARNING_SECONDS)
        # Of the thread.
        self._handled_bytes = self._handled_lines = self.failed_lines = self._noted_lines = 0
        self._error = ""

    @property
    def dropped_total(self) -> int:
        return self.overflowed_lines + self.failed_lines

    def open(self) -> None:
        """Open the file and start the thread. Raise OSError."""
        output = open_output(self._path, self._rotation)
        # A daemon, so that a stuck disk does not keep the process alive.
        self._thread = threading.Thread(target=self._write_all, args=(output,), name="audit log", daemon=True)
        self._thread.start()

    def add(self, batch: bytes, lines: int) -> None:
        if self._thread is None or self._added_bytes - self._handled_bytes + len(batch) > QUEUED_BYTES_MAX:
            self.overflowed_lines += lines
        else:
            self._added_bytes += len(batch)
            self._added_lines += lines
            self._queue.put((batch, lines))

    def report_drops(self, now: float) -> None:
        if self.dropped_total > self._warned_lines and self._throttle.allow(now):
            self._report(self.dropped_total)

    def close(self) -> None:
        thread, self._thread = self._thread, None
        if thread is not None:
            self._queue.put(None)
            thread.join(CLOSE_SECONDS)
            self._report(self.dropped_total + self._added_lines - self._handled_lines)

    def _report(self, dropped_total: int) -> None:
        dropped, self._warned_lines = dropped_total - self._warned_lines, dropped_total
        if dropped > 0:
            reason = self._error or "the disk is too slow"
            log_warn(self._log, "audit lines were dropped", path=str(self._path), dropped_lines=dropped, error=reason)

    # -- the thread

    def _write_all(self, output: Output) -> None:
        while True:
            try:
                item = self._queue.get(timeout=None if self._noted_lines == self.dropped_total else RETRY_SECONDS)
            except queue.Empty:
                item = b"", 0
            batch, lines = item or (b"", 0)
            self._write(output, batch, lines)
            if item is None:
                output.close()
                return

    def _write(self, output: Output, batch: bytes, lines: int) -> None:
        dropped_total, note = self.dropped_total, ""
        if dropped_total > self._noted_lines:
            moment = format_moment(int(time.time() * 1000))
            note = f'{{"time":"{moment}","dropped":{dropped_total - self._noted_lines}}}\n'
        try:
            if batch or note:
                if isinstance(output, RotatingFile):
                    output.follow_path()
                    for folder in self._data_folders:
                        if folder.stat().st_dev == self._path.stat().st_dev:
                            check_room(folder, len(batch), reserve_bytes=RESERVE_BYTES)
                output.write(batch + note.encode())
            self._noted_lines, self._error = dropped_total, ""
        except OSError as error:
            self._error = error.strerror or str(error)
            self.failed_lines += lines
        self._handled_bytes += len(batch)
        self._handled_lines += lines


def open_output(path: Path, rotation: LogRotation) -> Output:
    for standard in (STDOUT, STDERR):
        # These are not opened anew. A socket, as systemd gives it, cannot be; and in a file, the member's log would
        # have a position of its own, and write over our lines.
        with suppress(OSError):
            if os.path.samestat(path.stat(), os.fstat(standard)) and os.get_blocking(standard):
                return StreamOutput(standard)
    if path.parent == Path("/dev") or path.parent.name == "fd" or (path.exists() and not path.is_file()):
        # Pipes and devices must not be renamed. O_NONBLOCK: a pipe without a reader is an error, and no endless wait.
        descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_NONBLOCK)
        os.set_blocking(descriptor, True)
        return StreamOutput(descriptor, is_owned=True)
    path = path.resolve()
    if path.exists():
        _prepare(path)
    return RotatingFile(path, rotation)


def _prepare(path: Path) -> None:
    """Close an existing file to other users, except its group, and end a line that a crash has cut off."""
    with open(path, "a+b") as file:
        found = os.fstat(file.fileno())
        if found.st_mode & stat.S_IRWXO:
            os.fchmod(file.fileno(), stat.S_IMODE(found.st_mode) & stat.S_IRWXU)
        if found.st_size and os.pread(file.fileno(), 1, found.st_size - 1) != b"\n":
            file.write(b"\n")
