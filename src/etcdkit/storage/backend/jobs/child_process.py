"""A child process that reads the store, so that the member's event loop is not blocked. This is the child's end.

The parent sends requests to standard input, and the child answers on standard output, each as one line of JSON:

    child    "ready"                     Python has started
    parent   [path, index, totals]       commits are held, because an LMDB reader always gets the latest one
    child    "opened"                    the read transaction has begun: the member may commit again

The rest depends on the job. Between its answers, a child writes signs of work, unless it waits or its disk hangs.

A child that fails writes the reason to standard error, and exits. It also exits as soon as its parent has, so that it
cannot change the files of a restarted member.

The child is started by exec, never by fork alone, because the parent has threads. Its imports are most of the cost of a
job on a small store, so the parent's end is apart, in child.py.
"""

import gc
import json
import os
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue
from typing import Any, Final

import lmdb

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.schema import buckets, meta

# The child's exit status if a store is corrupt. Its last line then says what is.
EXIT_DAMAGED: Final = 3
# Other lines are ignored: a sitecustomize module may print, too.
ANSWER_PREFIX: Final = b"answer "
WORK_LINE: Final = b"working"
WORK_CHECK_SECONDS: Final = 1.0
# The CPU time for one sign of work: some hundred reads from a slow disk, and far more than the clocks' error.
WORK_CPU_SECONDS: Final = 0.01


class Parent:
    """The child's end."""

    def __init__(self) -> None:
        self._requests: SimpleQueue[Any] = SimpleQueue()
        threading.Thread(target=self._read_requests, daemon=True).start()
        threading.Thread(target=self._report_work, daemon=True).start()

    def receive(self) -> Any:
        return self._requests.get()

    def answer(self, value: object) -> None:
        os.write(sys.stdout.fileno(), b"\n" + ANSWER_PREFIX + json.dumps(value).encode() + b"\n")

    def _report_work(self) -> None:
        """CPU time shows progress in every part of a job, also inside LMDB, and costs its loops nothing."""
        reported = 0.0
        with suppress(BrokenPipeError):
            while True:
                time.sleep(WORK_CHECK_SECONDS)
                worked = time.process_time() - time.thread_time()
                if worked >= reported + WORK_CPU_SECONDS:
                    reported = worked
                    os.write(sys.stdout.fileno(), b"\n" + WORK_LINE + b"\n")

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
