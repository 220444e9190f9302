"""Starts a child process, and talks to it: the parent's end of child_process.py."""

import json
import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

from etcdkit.base.install.installation import check_not_replaced
from etcdkit.storage.backend.damage import CRASH_SIGNALS
from etcdkit.storage.backend.jobs.child_process import ANSWER_PREFIX, EXIT_DAMAGED, WORK_LINE
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.backend.store_version import StoreVersion


def child_environment() -> dict[str, str]:
    """The child must import the same sources, wherever the embedding program found them."""
    sources = os.fspath(Path(__file__).resolve().parents[4])
    path = os.pathsep.join([sources, *filter(None, [os.environ.get("PYTHONPATH")])])
    return {**os.environ, "PYTHONPATH": path}


def find_damage(status: int, last_line: str) -> str | None:
    """Return what is corrupt in the store that a child was reading; None if its exit shows no corruption."""
    if status == EXIT_DAMAGED:
        return last_line
    if -status in CRASH_SIGNALS:
        return f"reading it ended a child process with {signal.Signals(-status).name}"
    return None


def _check_same_code() -> None:
    try:
        check_not_replaced()
    except OSError as error:
        raise JobError(str(error)) from error


class Child:
    """The parent's end."""

    def __init__(self, module: str, descriptor: int, *more_descriptors: int) -> None:
        """Run `module`, with `descriptor` as its argument. It inherits the others, too. Raise OSError."""
        try:
            check_not_replaced()
            self.process = subprocess.Popen(
                # -P: no module of the working directory may replace one of ours, or of Python's.
                [sys.executable, "-P", "-m", module, str(descriptor)],
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                pass_fds=[descriptor, *more_descriptors],
                env=child_environment(),
            )
        except OSError as error:
            raise OSError(f"cannot start a child process: {error}") from error
        assert self.process.stdin and self.process.stdout and self.process.stderr
        self._requests, self._answers, self._errors = self.process.stdin, self.process.stdout, self.process.stderr
        os.set_blocking(self._answers.fileno(), False)
        self._output = b""
        self.work_signs = 0  # that `poll` has seen
        self.reading: StoreVersion | None = None  # Corruption that the child meets is in this version.

    def open_store(self, version: StoreVersion, index: int) -> None:
        self.reading = version
        self.send([str(version.path), index, b"".join(version.expected_totals).hex()])

    def send(self, request: object) -> None:
        with suppress(BrokenPipeError):  # `poll` finds the reason
            self._requests.write(json.dumps(request).encode() + b"\n")

    def poll(self) -> Any:
        """Return the next answer, or None. Raise JobError if the child has ended without one."""
        while True:
            line, newline, rest = self._output.partition(b"\n")
            if newline:
                self._output = rest
                self.work_signs += line == WORK_LINE
                if line.startswith(ANSWER_PREFIX):
                    answer = json.loads(line.removeprefix(ANSWER_PREFIX))
                    if answer == "ready":  # it has imported its code, and has not seen the store yet
                        _check_same_code()
                    return answer
                continue
            try:
                news = os.read(self._answers.fileno(), 4096)
            except BlockingIOError:
                return None
            if not news:
                _check_same_code()  # a crash in replaced code says nothing about the store
                raise JobError(self._explain_exit())
            self._output += news

    def close(self) -> None:
        """Kill the child, also when it is done: an orderly end of Python takes 0.1 s."""
        self.process.kill()
        self.process.wait()
        for pipe in (self._requests, self._answers, self._errors):
            pipe.close()

    def _explain_exit(self) -> str:
        text = self._errors.read().decode(errors="replace").strip()
        last_line, status = text.rpartition("\n")[2], self.process.wait()
        if self.reading is not None and (what := find_damage(status, last_line)) is not None:
            return str(self.reading.damaged(what))
        if status == -signal.SIGKILL:
            return "the child process was killed by SIGKILL, perhaps for lack of memory"
        if status < 0:
            return f"the child process was killed by signal {-status} ({signal.strsignal(-status)})"
        return last_line or f"the child ended with status {status}"
