"""The disk thread of a simulated member: server.consensus.disk_thread.DiskThread's interface on virtual time.

Jobs run one after the other, each at the end of its delay. While the disk hangs, no job finishes.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from etcdkit.base.invariant import InvariantError
from sim.world.clock import ProcessKilled, ProcessLoop
from sim.world.wal import InjectedError, VirtualWal

# The nemesis may end a hang early, so it is checked this often.
LOOK_AGAIN_SECONDS: Final = 0.05

type Job = Callable[[], None]
type Done = Callable[[BaseException | None], None]


class DiskQueue:
    """See the top of the file. `job_seconds` returns the duration of the next job."""

    def __init__(self, loop: ProcessLoop, job_seconds: Callable[[], float], *, is_busy: bool) -> None:
        self._loop = loop
        self._job_seconds = job_seconds
        self._is_busy = is_busy  # never reports idle, so that every write goes through the queue
        self._jobs: list[tuple[Job, Done]] = []
        self._hangs_until = 0.0  # by the clock of the loop
        self._began = 0.0  # the first job
        self.is_working = False  # True while a job runs, False while the loop's code does

    @property
    def is_idle(self) -> bool:
        return not (self._jobs or self._is_busy)

    @property
    def hang_seconds(self) -> float:
        """How long the disk will still hang."""
        return max(0.0, self._hangs_until - self._loop.time())

    @property
    def worked_seconds(self) -> float:
        """How long the first job has taken."""
        return self._loop.time() - self._began

    def hang(self, seconds: float) -> None:
        self._hangs_until = self._loop.time() + seconds

    def submit(self, job: Job, done: Done) -> None:
        self._jobs.append((job, done))
        if len(self._jobs) == 1:
            self._begin()

    async def run(self, job: Job) -> None:
        """Run `job` and wait for it; its exception is raised here."""
        finished = self._loop.create_future()

        def done(error: BaseException | None) -> None:
            if finished.cancelled():
                return
            if error is None:
                finished.set_result(None)
            else:
                finished.set_exception(error)

        self.submit(job, done)
        await finished

    def _begin(self) -> None:
        self._began = self._loop.time()
        self._loop.call_later(self._job_seconds(), self._finish)

    def _finish(self) -> None:
        if self.hang_seconds:
            self._loop.call_later(min(self.hang_seconds, LOOK_AGAIN_SECONDS), self._finish)
            return
        job, done = self._jobs[0]
        error: BaseException | None = None
        try:
            self._work(job)
        except Exception as caught:  # the raft loop handles it, as with the real thread
            error = caught
        self._jobs.pop(0)
        if self._jobs:
            self._begin()
        done(error)

    def _work(self, job: Job) -> None:
        self.is_working = True
        try:
            job()
        finally:
            self.is_working = False

    def close(self) -> None:
        """Finish the queued jobs, as the real thread does at a clean stop."""
        for job, _ in self._jobs:
            with suppress(InjectedError):
                self._work(job)
        self._jobs.clear()

    def interrupt(self, wal: VirtualWal, steps: int) -> None:
        """Kill the process during the first job, after `steps` more of its steps."""
        if not self._jobs:
            return
        wal.tear = steps
        try:
            self._work(self._jobs[0][0])
        except ProcessKilled, InjectedError:
            return
        except Exception as error:
            raise InvariantError(f"a job of the disk failed: {error!r}") from error
