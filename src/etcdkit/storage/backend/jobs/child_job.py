"""A job whose work a child process does: the common part of export and defragmentation.

A job is a generator that yields whenever it has to wait. It holds commits only for a short answer of its child. If that
answer is late and writes have to wait for it, the job fails.
"""

import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator
from contextlib import suppress
from typing import Any, Final

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.jobs.child import Child
from etcdkit.storage.backend.jobs.runner import Host, JobError
from etcdkit.storage.backend.worker import Worker

# For a short answer. Starting Python takes 0.1 s, or perhaps 10 s on a machine that swaps.
ANSWER_SECONDS_MAX: Final = 30.0
# The same if the job holds commits and the write buffer is full. Under heavy load, it is full from the beginning.
CONGESTED_SECONDS_MAX: Final = 2.0
_CANCEL_POLL_SECONDS: Final = 0.001

type Steps = Generator[None, None, Any]


class ChildJob(ABC):
    """Implements `runner.Job`."""

    _thread: Worker  # `_run` starts it; the backend's is needed for commits

    def __init__(self, host: Host, name: str) -> None:
        self.index: int | None = None  # Raft index and term of what the child reads, once they are decided.
        self.term: int | None = None
        self._host = host
        self._name = name
        self._child: Child | None = None
        self._error: JobError | None = None
        self._is_cancelled = False
        self._is_holding = False
        self._is_over = False
        self._steps = self._run()

    def step(self, now: float) -> None:
        """Continue as far as possible without blocking."""
        try:
            next(self._steps)
        except StopIteration:
            self._end(None)
        except (JobError, OSError) as error:
            self._end(error)
        except BaseException as error:
            self._end(error)
            raise

    def is_over(self) -> bool:
        """Return whether the job has ended, by success or failure."""
        return self._is_over

    @property
    def work_signs(self) -> int:
        """A number that grows while the child works."""
        return 0 if self._child is None else self._child.work_signs

    def needs_poll(self) -> bool:
        """Return False: after a step, the job always waits for something."""
        return False

    def cancel(self) -> None:
        """Stop the child and clean up, blocking. A switch of store versions that has begun is completed."""
        self._is_cancelled = True
        with suppress(StorageError):  # only a backend that closes cancels a switch
            while not self._is_over:
                self.step(0.0)
                if not self._is_over:
                    time.sleep(_CANCEL_POLL_SECONDS)

    @abstractmethod
    def _run(self) -> Steps:
        """Do the job. JobError and OSError fail the job; a StorageError poisons the backend."""

    def _check(self) -> None:
        """Raise if the job must not go on."""
        if self._is_cancelled:
            raise JobError("cancelled")

    def _wait(self, poll: Callable[[], Any]) -> Steps:
        """Return the first true result of `poll`."""
        while True:
            self._check()
            if result := poll():
                return result
            yield

    def _wait_short_answer(self, child: Child, failure: str) -> Steps:
        began = time.monotonic()

        def poll() -> Any:
            is_urgent = self._is_holding and self._host.is_congested()
            seconds = CONGESTED_SECONDS_MAX if is_urgent else ANSWER_SECONDS_MAX
            is_late = time.monotonic() - began >= seconds
            answer = child.poll()
            if answer is None and is_late:
                raise JobError(f"{failure} within {seconds:g} s")
            return answer

        return self._wait(poll)

    def _on_thread(self, task: Callable[[], Any]) -> Steps:
        """Return the result of `task`, even if the job is cancelled meanwhile. Raise StorageError."""
        self._thread.submit(task)
        while not self._thread.is_done():
            yield
        return self._thread.take_result()

    def _open_store(self, child: Child, on_decided: Callable[[], None] | None = None) -> Steps:
        """Commit the buffer, and let the child begin to read that commit. The caller must release the commits."""
        yield from self._wait_short_answer(child, "the child did not start")
        yield from self._hold_commits()
        yield from self._wait(lambda: self._host.commit_held(self))
        self.index, self.term = self._host.consistent_index, self._host.term
        if on_decided is not None:
            on_decided()
        yield from self._wait(lambda: not self._host.is_committing())
        child.open_store(self._host.version, self.index)
        yield from self._wait_short_answer(child, "the child did not open the store")

    def _hold_commits(self) -> Steps:
        yield from self._wait(lambda: self._host.hold_commits(self))
        self._is_holding = True
        yield from self._wait(lambda: not self._host.is_committing())

    def _release_commits(self) -> None:
        self._is_holding = False
        self._host.release_commits(self)

    def _fail(self, error: BaseException) -> None:
        self._error = JobError(f"{self._name}: {error}")
        self._release_commits()

    def _end(self, error: BaseException | None) -> None:
        self._is_over = True
        if error is not None:
            self._fail(error)
        self._release_commits()
