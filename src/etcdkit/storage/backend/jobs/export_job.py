"""Snapshot of the store as a bbolt file, written by a child process to a stream.

    waiting -> committing -> opening (commits still held back) -> writing (commits continue) -> over

When `index` is set, the content of the file is decided: exactly the effects up to that entry. `on_decided` is called at
that moment, so that the caller can copy the v2 store and the configuration of the same index.

The child is started by exec, never by fork alone, because this process has threads. Its protocol is that of
bolt.export.
"""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Final

from etcdkit.base.invariant import InvariantError
from etcdkit.storage.backend.damage import CRASH_SIGNALS
from etcdkit.storage.backend.jobs.runner import Host, JobError

# Starting Python takes 0.1 s, or perhaps 10 s on a machine that swaps. Commits are held back during this time.
OPEN_SECONDS_MAX: Final = 30.0
# The child may be so far ahead of the reader.
STREAM_BUFFER_BYTES: Final = 1 << 20
# The child's exit status if the store is damaged. Its last line then says what is.
EXIT_DAMAGED: Final = 3

_WAITING: Final = 0
_COMMITTING: Final = 1
_OPENING: Final = 2
_WRITING: Final = 3
_OVER: Final = 4


class ExportJob:
    """One export. Backend.start_export creates it, Backend.poll advances it."""

    def __init__(self, host: Host, on_decided: Callable[[], None] | None = None) -> None:
        """`stream` gives the file and then its SHA-256. The owner must call `close`. Raise OSError."""
        self.stream, self._child_end = socket.socketpair()
        self.stream.setblocking(False)
        self._child_end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, STREAM_BUFFER_BYTES)
        self._on_decided = on_decided
        self.index: int | None = None  # Raft index and term of the content, once they are decided.
        self.term: int | None = None
        self._size: int | None = None
        self._host = host
        self._version = host.version  # the one that the child reads
        self._stage = _WAITING
        self._error: JobError | None = None
        self._child: subprocess.Popen[bytes] | None = None
        self._output = b""
        self._deadline = 0.0

    def poll(self) -> bool:
        """Return whether `size` is known: the stream begins then. Raise JobError."""
        if self._error is not None:
            raise self._error
        return self._size is not None

    def poll_end(self) -> bool:
        """Return whether everything is written. Raise JobError if the job failed."""
        return self.poll() and self.is_over()

    @property
    def size(self) -> int:
        """Bytes of the complete file."""
        if self._size is None:
            raise InvariantError("the export is not complete")
        return self._size

    def step(self, now: float) -> None:
        """Continue as far as possible without blocking."""
        try:
            if self._stage == _WAITING:
                self._maybe_commit()
            elif self._stage == _COMMITTING:
                if not self._host.is_committing():
                    self._start_child(now)
            else:
                self._read_child(now)
        except OSError as error:
            self._fail(f"export: {error}")

    def is_over(self) -> bool:
        """Return whether the job has ended, by success or failure."""
        return self._stage == _OVER

    def needs_poll(self) -> bool:
        """Return whether the next step can run at once."""
        return self._stage == _WAITING and not self._host.is_committing() and self._host.may_hold(self)

    def cancel(self) -> None:
        """Stop the child, and allow commits again. The stream ends."""
        if self._stage != _OVER:
            self._fail("export: cancelled")

    def close(self) -> None:
        """Cancel the job if it still runs, and close the stream."""
        self.cancel()
        self.stream.close()

    def _maybe_commit(self) -> None:
        if self._host.hold_commits(self) and self._host.commit_held(self):
            self.index = self._host.consistent_index
            self.term = self._host.term
            self._stage = _COMMITTING
            if self._on_decided is not None:
                self._on_decided()

    def _start_child(self, now: float) -> None:
        # The child must import the same sources, wherever the embedding program found them.
        sources = os.fspath(Path(__file__).resolve().parents[4])
        path = os.pathsep.join([sources, *filter(None, [os.environ.get("PYTHONPATH")])])
        # -P: no module of the working directory may replace one of ours, or of Python's.
        command = [sys.executable, "-P", "-m", "etcdkit.storage.bolt.export"]
        arguments = [str(self._host.version.path), str(self.index), str(self._child_end.fileno())]
        arguments.append(b"".join(self._host.version.expected_totals).hex())
        self._version = self._host.version
        self._child = subprocess.Popen(
            command + arguments,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            pass_fds=[self._child_end.fileno()],
            env={**os.environ, "PYTHONPATH": path},
        )
        self._child_end.close()  # now the stream ends when the child does
        assert self._child.stdout is not None
        os.set_blocking(self._child.stdout.fileno(), False)
        self._deadline = now + OPEN_SECONDS_MAX
        self._stage = _OPENING

    def _read_child(self, now: float) -> None:
        assert self._child is not None and self._child.stdout is not None
        try:
            news = os.read(self._child.stdout.fileno(), 4096)
        except BlockingIOError:
            if self._stage == _OPENING and now >= self._deadline:
                self._fail(f"export: the child did not open the store within {OPEN_SECONDS_MAX:g} s")
            return
        self._output += news
        *lines, self._output = self._output.split(b"\n")
        for line in lines:
            self._on_line(line.split())
        if not news and self._stage != _OVER:
            self._fail(f"export: {self._last_words()}")

    def _on_line(self, words: list[bytes]) -> None:
        if self._stage == _OPENING and words == [b"opened", b"%d" % (self.index or 0)]:
            self._host.release_commits(self)
            self._stage = _WRITING
        elif self._stage == _WRITING and words[:1] in ([b"size"], [b"done"]):
            self._size = int(words[1])
            if words[0] == b"done":
                self._stage = _OVER
                self._end_child()

    def _last_words(self) -> str:
        assert self._child is not None and self._child.stderr is not None
        text = self._child.stderr.read().decode(errors="replace").strip()
        last_line, status = text.rpartition("\n")[2], self._child.wait()
        if status == EXIT_DAMAGED:
            return str(self._version.damaged(last_line))
        if -status in CRASH_SIGNALS:
            return str(self._version.damaged(f"reading it ended an export with {signal.Signals(-status).name}"))
        return last_line or f"the child ended with status {status}"

    def _fail(self, text: str) -> None:
        self._error = JobError(text)
        self._stage = _OVER
        self._end_child()
        self._host.release_commits(self)
        self._child_end.close()

    def _end_child(self) -> None:
        """Kill the child, also when it is done: an orderly end of Python takes 0.1 s, and the loop would wait."""
        child = self._child
        if child is None:
            return
        child.kill()
        child.wait()
        for pipe in (child.stdout, child.stderr):
            if pipe is not None:
                pipe.close()
