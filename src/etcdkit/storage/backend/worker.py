"""The one thread of a backend: it runs tasks that block on the disk, one at a time.

LMDB's write lock belongs to the thread that began the transaction, so begin and commit must both run here. Between them
the loop thread fills the transaction while this thread waits: the two never use it at the same time.

  * Call submit() only when the thread is idle; poll `is_done` and take the result or the error with `take_result`.
  * If a task fails (LMDB or the system), take_result raises StorageError.
"""

import errno
import threading
from collections.abc import Callable
from queue import SimpleQueue
from typing import Any

import lmdb

from etcdkit.base.invariant import InvariantError, StorageError

type Task = Callable[[], Any]


class Worker:
    """A thread that runs one submitted task at a time."""

    def __init__(self, wake: Callable[[], None] | None = None) -> None:
        """Raise OSError if the thread cannot start."""
        self._wake = wake  # Called on the thread after each task: tells an event loop to poll.
        self._tasks: SimpleQueue[Task | None] = SimpleQueue()
        self._done = threading.Event()
        self._is_busy = False  # Invariant: True from submit to take_result.
        self._result: Any = None
        self._error: BaseException | None = None
        self._runner = threading.Thread(target=self._run, name="etcdkit-backend", daemon=True)
        try:
            self._runner.start()
        except RuntimeError as error:
            raise OSError(errno.EAGAIN, str(error)) from error

    @property
    def is_busy(self) -> bool:
        """Whether a task was submitted and its result was not taken yet."""
        return self._is_busy

    def is_done(self) -> bool:
        """Return whether the submitted task has ended and its result can be taken."""
        return self._done.is_set()

    def submit(self, task: Task) -> None:
        """Run `task` on the thread."""
        if self._is_busy:
            raise InvariantError("the backend's thread was given a second task")
        self._is_busy = True
        self._tasks.put(task)

    def wait(self) -> None:
        """Block until the submitted task has ended."""
        if not self._is_busy:
            raise InvariantError("the backend's thread has no task to wait for")
        self._done.wait()

    def take_result(self) -> Any:
        """Return what the task returned; raise StorageError if it failed."""
        if not self._done.is_set():
            raise InvariantError("the backend's thread has not finished")
        self._done.clear()
        self._is_busy = False
        result, error = self._result, self._error
        self._result = self._error = None
        if error is None:
            return result
        if isinstance(error, (lmdb.Error, OSError)):
            raise StorageError(f"backend: {error}") from error  # The backend recognizes corruption by the cause.
        raise error

    def close(self) -> None:
        """End the thread after the task in progress."""
        self._tasks.put(None)
        self._runner.join()

    def _run(self) -> None:
        while (task := self._tasks.get()) is not None:
            try:
                self._result = task()
            except BaseException as error:  # noqa: BLE001 - take_result raises it on the loop thread
                self._error = error
            del task
            self._done.set()
            if self._wake is not None:
                try:
                    self._wake()
                except RuntimeError:
                    pass  # The event loop is closed already; close() waits for `_done` instead.
