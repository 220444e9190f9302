"""Runs a coroutine whose sleeps and timeouts take no real time. It must use no sockets."""

import asyncio
import selectors

# A wait that is still not over by then would never end.
SECONDS_MAX = 100_000


class _SkippingSelector(selectors.DefaultSelector):
    now = 0.0

    def select(self, timeout=None):
        assert timeout is not None and self.now < SECONDS_MAX, "the scenario hangs"
        self.now += timeout
        return []


class _VirtualLoop(asyncio.SelectorEventLoop):
    def __init__(self):
        self._clock = _SkippingSelector()
        super().__init__(self._clock)

    def time(self):
        return self._clock.now

    def run_in_executor(self, executor, function, *arguments):
        async def call():
            return function(*arguments)

        return self.create_task(call())


def run_virtually(scenario):
    """Return the coroutine's result, and the seconds that it has taken."""
    with asyncio.Runner(loop_factory=_VirtualLoop) as runner:
        return runner.run(scenario), runner.get_loop().time()
