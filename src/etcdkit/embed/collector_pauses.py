"""Measures the runs of Python's garbage collector, and reports long ones as pauses of a member."""

import asyncio
import gc
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from etcdkit.server.pauses import PAUSE_SECONDS, Pauses


@contextmanager
def watch_collections(pauses: Pauses, clock: Callable[[], float] = time.monotonic) -> Iterator[None]:
    """Report the long collections of all threads until the block ends. Call it on the event loop."""
    loop = asyncio.get_running_loop()
    began = clock()

    def on_collection(phase: str, info: dict[str, int]) -> None:
        nonlocal began
        if phase == "start":
            began = clock()
        elif (seconds := clock() - began) >= PAUSE_SECONDS:
            # Not at once: a collection may interrupt any code, also that of the log.
            loop.call_soon_threadsafe(pauses.note, "garbage collection", seconds)

    gc.callbacks.append(on_collection)
    try:
        yield
    finally:
        gc.callbacks.remove(on_collection)
