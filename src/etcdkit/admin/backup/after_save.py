"""--after-save: runs a program with the path of each archive, for upload or encryption.

An archive has a mark beside it until the program has succeeded for it, so a failure or a crash only delays that. The
program runs while the archiver goes on. The newest archive is first, and a round ends at the first failure: if the
destination is down, it is asked once for each new archive.
"""

import subprocess
from collections.abc import Sequence

from etcdkit.admin.archive.folder import Archive, is_pending, pending_mark
from etcdkit.admin.errors import AdminError, reason_of


class AfterSave:
    """Runs the program for one archive at a time."""

    def __init__(self, program: str) -> None:
        self.program = program
        self._running: tuple[subprocess.Popen[bytes], Archive] | None = None
        self._waiting: list[Archive] = []

    def begin_round(self, archives: Sequence[Archive]) -> None:
        """Take up the archives that have the mark."""
        self._waiting = list(archives) if self.program else []

    def advance(self, *, wait: bool) -> bool:
        """Return whether the round is over; with `wait` it is. Raise AdminError, which ends it, too, or OSError."""
        while self._running is not None or self._waiting:
            if self._running is None:
                self._start(self._waiting.pop())
                continue
            process, archive = self._running
            code = process.wait() if wait else process.poll()
            if code is None:
                return False
            self._running = None
            if code:
                raise self._failure(archive, f"exit status {code}" if code > 0 else f"signal {-code}")
            pending_mark(archive.path).unlink(missing_ok=True)
        return True

    def _start(self, archive: Archive) -> None:
        if not is_pending(archive):
            return
        try:
            # An absolute path cannot be taken for a flag, or for a remote of rclone or scp.
            process = subprocess.Popen([self.program, archive.path.absolute()], stdin=subprocess.DEVNULL)
        except OSError as error:
            raise self._failure(archive, reason_of(error)) from None
        self._running = process, archive

    def _failure(self, archive: Archive, reason: str) -> AdminError:
        self._waiting = []
        return AdminError(f"--after-save {self.program} failed for {archive.path}: {reason}; the archive is kept")
