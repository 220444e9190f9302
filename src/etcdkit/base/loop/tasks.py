"""Owner of asyncio tasks: keeps a reference to each, cancels them when it closes, and reports their errors."""

import asyncio
import errno
from collections.abc import Callable, Coroutine, Generator
from contextvars import Context
from functools import partial
from queue import SimpleQueue
from typing import Self

from etcdkit.base.errors import EtcdError, unexpected
from etcdkit.base.loop.allowance import TurnAllowance, get_allowance
from etcdkit.base.loop.isolation import is_fatal, report_failure
from etcdkit.base.loop.tracebacks import without_frames


class TaskOwner:
    """Tasks run until they are done or `close` cancels them; exceptions are given to `on_failure`."""

    def __init__(self, on_failure: Callable[[BaseException], None]) -> None:
        self._tasks: set[asyncio.Task[None]] = set()
        self.fail = on_failure

    def start(self, work: Coroutine[object, object, None]) -> asyncio.Task[None]:
        """Start a task for `work`. The caller may cancel the returned task, but need not keep it."""
        return self._start(work, None)

    def start_request(
        self, work: Coroutine[object, object, None], refuse: Callable[[EtcdError], None]
    ) -> asyncio.Task[None]:
        """Start a task for one request: if it fails, the request is refused and the member continues.

        Only a failed write and a broken invariant are given to `on_failure`.
        """
        return self._start(work, refuse)

    async def close(self) -> None:
        """Cancel the running tasks, and those that they start meanwhile, and wait until they have ended."""
        while self._tasks:
            tasks = list(self._tasks)
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
            await asyncio.sleep(0)  # the done callbacks run in the next turn

    def _start(
        self, work: Coroutine[object, object, None], refuse: Callable[[EtcdError], None] | None
    ) -> asyncio.Task[None]:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(lambda task: self._finished(task, refuse))
        return task

    def _finished(self, task: asyncio.Task[None], refuse: Callable[[EtcdError], None] | None) -> None:
        self._tasks.discard(task)
        if task.cancelled():
            return
        error = task.exception()
        if error is None:
            return
        if refuse is None or not isinstance(error, Exception) or is_fatal(error):
            self.fail(error)
        elif isinstance(error, EtcdError):
            refuse(without_frames(error))
        else:
            refuse(unexpected(error))
            report_failure("a request", error)


async def run_in_turns[ResultT](steps: Generator[None, None, ResultT], kind: str = "requests") -> ResultT:
    """Run a sliced job within the allowance.

    The first slice runs at once, so a small job never waits. If many large jobs can begin in one turn, each must yield
    before it works.
    """
    try:
        next(steps)
    except StopIteration as done:
        result: ResultT = done.value
        return result
    return await _queue_slices(steps, kind)


def _queue_slices[ResultT](steps: Generator[None, None, ResultT], kind: str) -> asyncio.Future[ResultT]:
    loop = asyncio.get_running_loop()
    allowance = get_allowance(loop)
    ended: asyncio.Future[ResultT] = loop.create_future()
    allowance.call_soon(kind, partial(_run_slices, allowance, kind, steps, ended))
    return ended


def _run_slices[ResultT](
    allowance: TurnAllowance, kind: str, steps: Generator[None, None, ResultT], ended: asyncio.Future[ResultT]
) -> None:
    if ended.cancelled():
        return
    try:
        next(steps)
        while allowance.has_time():
            next(steps)
    except StopIteration as done:
        ended.set_result(done.value)
    except Exception as error:
        ended.set_exception(error)
        del ended  # the traceback has this frame: a reference cycle would keep the request in memory
    else:
        allowance.call_soon(kind, partial(_run_slices, allowance, kind, steps, ended))


async def wait_for_turn(kind: str) -> None:
    """Wait until the allowance has time for the next slice of a coroutine, which lasts until it next waits."""
    allowance = get_allowance(asyncio.get_running_loop())
    if allowance.running_kind != kind or not allowance.has_time():
        await _Turn(allowance, kind)


class _Turn(asyncio.Future[None]):
    """Resumes its task inside a step of the allowance. A plain future does so a turn later, where nothing times it.

    A cancelled task, too, goes on only at its turn.
    """

    def __init__(self, allowance: TurnAllowance, kind: str) -> None:
        super().__init__()
        self._call_soon = partial(allowance.call_soon, kind)

    def add_done_callback(self, wake: Callable[[Self], object], /, *, context: Context | None = None) -> None:
        assert context is not None, "only a task may wait for a turn"
        self._call_soon(partial(context.run, self._resume, wake))

    def _resume(self, wake: Callable[[Self], object]) -> None:
        if not self.cancelled():
            self.set_result(None)
        wake(self)


def _submit[ResultT](job: Callable[[], ResultT]) -> asyncio.Future[ResultT]:
    is_accepted: SimpleQueue[bool] = SimpleQueue()

    def run() -> ResultT:
        # An executor that cannot start a thread keeps the job, and would run it after its caller has cleaned up.
        if not is_accepted.get():
            raise asyncio.CancelledError
        return job()

    try:
        running = asyncio.get_running_loop().run_in_executor(None, run)
    except RuntimeError as error:
        is_accepted.put(False)
        raise OSError(errno.EAGAIN, str(error)) from error
    is_accepted.put(True)
    return running


async def run_on_thread[ResultT](job: Callable[[], ResultT]) -> ResultT:
    """Run blocking work on a thread. If cancelled, still wait for its end: only then may the caller close its file.

    Raise OSError if no thread can start.
    """
    running = _submit(job)
    try:
        return await asyncio.shield(running)
    except asyncio.CancelledError:
        while not running.done():
            try:
                await asyncio.wait((running,))
            except asyncio.CancelledError:
                # A second cancellation waits, too.
                continue
        if not running.cancelled():
            running.exception()
        raise
