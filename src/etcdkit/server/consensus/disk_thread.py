"""The disk thread: runs blocking disk jobs one after the other, so that the event loop does not wait for the disk.

Jobs run in the order of `submit`; the result of each is reported on the event loop. A job is blocking code (write,
fdatasync, rename) that releases the GIL while it waits.

A busy event loop does not give the GIL back, so a large read would make a healthy disk look slow. Therefore the loop
yields at intervals while a job is outstanding.
"""

import asyncio
import queue
import threading
from collections.abc import Callable
from typing import Final, Protocol

from etcdkit.transport.gil import yield_to_threads

# A sync on a fast disk ends before the first yield. Longer jobs cost the loop about 3% of its time.
YIELD_INTERVAL_SECONDS: Final = 0.002

type Job = Callable[[], None]
type Done = Callable[[BaseException | None], None]


class DiskJobs(Protocol):
    """A `DiskThread`, or the simulator's replacement. Compiled code accepts no replacement for a compiled class."""

    @property
    def is_idle(self) -> bool: ...

    def submit(self, job: Job, done: Done) -> None: ...

    async def run(self, job: Job) -> None: ...

    def close(self) -> None: ...


class DiskThread:
    """One thread with one queue. `is_idle` is true if no job is queued or running and all results are reported."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._jobs: queue.SimpleQueue[tuple[Job, Done] | None] = queue.SimpleQueue()
        self._outstanding = 0  # Invariant: >= 0; used only on the event loop.
        self._yield_timer: asyncio.TimerHandle | None = None  # Invariant: None while idle.
        self._runner = threading.Thread(target=self._run, name="etcd-disk", daemon=True)
        self._runner.start()

    @property
    def is_idle(self) -> bool:
        return self._outstanding == 0

    def submit(self, job: Job, done: Done) -> None:
        """Run `job` on the thread, then `done(error or None)` on the loop."""
        self._outstanding += 1
        self._jobs.put((job, done))
        if self._yield_timer is None:
            self._yield_later()

    async def run(self, job: Job) -> None:
        """Run `job` on the thread and wait for it; its exception is raised here."""
        finished: asyncio.Future[None] = self._loop.create_future()

        def done(error: BaseException | None) -> None:
            if finished.cancelled():
                return
            if error is None:
                finished.set_result(None)
            else:
                finished.set_exception(error)

        self.submit(job, done)
        await finished

    def close(self) -> None:
        """Wait until the thread has run all queued jobs and has ended."""
        self._jobs.put(None)
        self._runner.join()

    def _run(self) -> None:
        while (item := self._jobs.get()) is not None:
            job, done = item
            error: BaseException | None = None
            try:
                job()
            except BaseException as caught:  # given to `done` on the event loop, which handles it
                error = caught
            try:
                self._loop.call_soon_threadsafe(self._finish, done, error)
            except RuntimeError:  # the event loop was closed in the meantime
                return

    def _finish(self, done: Done, error: BaseException | None) -> None:
        self._outstanding -= 1
        if self.is_idle and self._yield_timer is not None:
            self._yield_timer.cancel()
            self._yield_timer = None
        done(error)

    def _yield_later(self) -> None:
        self._yield_timer = self._loop.call_later(YIELD_INTERVAL_SECONDS, self._yield)

    def _yield(self) -> None:
        yield_to_threads()
        # A job that was submitted after `close` never ends.
        if self._runner.is_alive():
            self._yield_later()
