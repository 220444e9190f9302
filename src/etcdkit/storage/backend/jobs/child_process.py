"""A child process that reads the store, so that the member's event loop is not blocked. This has both ends.

The parent sends requests to standard input, and the child answers on standard output, each as one line of JSON:

    child    "ready"                     Python has started
    parent   [path, index, totals]       commits are held, because an LMDB reader always gets the latest one
    child    "opened"                    the read transaction has begun: the member may commit again

The rest depends on the job. Between its answers, a child writes signs of work, unless it waits or its disk hangs.

A child that fails writes the reason to standard error, and exits. It also exits as soon as its parent has, so that it
cannot change the files of a restarted member.

The child is started by exec, never by fork alone, because the parent has threads.
"""

from __future__ import annotations

import gc
import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue
from typing import Any, Final

import lmdb

from etcdkit.base.install.installation import check_not_replaced
from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.damage import CRASH_SIGNALS, StoreDamaged
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.schema import buckets, meta

# The child's exit status if a store is corrupt. Its last line then says what is.
EXIT_DAMAGED: Final = 3
# Other lines are ignored: a sitecustomize module may print, too.
_ANSWER_PREFIX: Final = b"answer "
_WORK_LINE: Final = b"working"
WORK_CHECK_SECONDS: Final = 1.0
# The CPU time for one sign of work: some hundred reads from a slow disk, and far more than the clocks' error.
WORK_CPU_SECONDS: Final = 0.01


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
                self.work_signs += line == _WORK_LINE
                if line.startswith(_ANSWER_PREFIX):
                    answer = json.loads(line.removeprefix(_ANSWER_PREFIX))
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


class Parent:
    """The child's end."""

    def __init__(self) -> None:
        self._requests: SimpleQueue[Any] = SimpleQueue()
        threading.Thread(target=self._read_requests, daemon=True).start()
        threading.Thread(target=self._report_work, daemon=True).start()

    def receive(self) -> Any:
        return self._requests.get()

    def answer(self, value: object) -> None:
        os.write(sys.stdout.fileno(), b"\n" + _ANSWER_PREFIX + json.dumps(value).encode() + b"\n")

    def _report_work(self) -> None:
        """CPU time shows progress in every part of a job, also inside LMDB, and costs its loops nothing."""
        reported = 0.0
        with suppress(BrokenPipeError):
            while True:
                time.sleep(WORK_CHECK_SECONDS)
                worked = time.process_time() - time.thread_time()
                if worked >= reported + WORK_CPU_SECONDS:
                    reported = worked
                    os.write(sys.stdout.fileno(), b"\n" + _WORK_LINE + b"\n")

    def _read_requests(self) -> None:
        # Not sys.stdin: Python aborts at its exit if a thread is reading that.
        with open(sys.stdin.fileno(), "rb", buffering=0, closefd=False) as requests:
            for line in requests:
                self._requests.put(json.loads(line))
        os._exit(1)


def run_child(work: Callable[[Parent, BackendReader, int], None]) -> int:
    """Open the store, and call `work` with it and the descriptor. Return the exit status."""
    gc.disable()  # millions of pairs, and no cycles
    parent = Parent()
    try:
        parent.answer("ready")
        reader = _open_store(*parent.receive())
        parent.answer("opened")
        work(parent, reader, int(sys.argv[1]))
    except StoreDamaged as error:
        print(error.what, file=sys.stderr)
        return EXIT_DAMAGED
    except (StorageError, OSError, lmdb.Error) as error:
        print(error, file=sys.stderr)
        return 1
    return 0


def _open_store(path: str, expected_index: int, totals: str) -> BackendReader:
    version = StoreVersion(Path(path), readonly=True)
    version.expected_totals.append(bytes.fromhex(totals))
    reader = BackendReader(version)
    index = meta.decode_u64(reader.get(buckets.META, meta.CONSISTENT_INDEX))
    if index != expected_index:
        raise StorageError(f"the store is at index {index}, the job expects {expected_index}")
    return reader
