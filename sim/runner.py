"""Runs many seeds in parallel, in a pool of processes."""

import gc
import multiprocessing
import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Final

from sim.runs.cluster import Outcome, run_seed

# Seeds given to a process at a time: few, so that all processes have work until the end.
CHUNK_SEEDS: Final = 4


def run_seeds(seeds: Iterable[int], processes: int = 0) -> Iterator[Outcome]:
    """Yield the outcome of each seed, in order; `processes` run at a time, 0 for one per processor."""
    count = processes or os.cpu_count() or 1
    if count == 1:
        yield from map(_run_and_collect, seeds)
        return
    # Spawned, not forked: the caller may have threads.
    with multiprocessing.get_context("spawn").Pool(count, initializer=gc.freeze) as pool:
        yield from pool.imap(_run_and_collect, seeds, CHUNK_SEEDS)


@contextmanager
def collecting_afterwards() -> Iterator[None]:
    """Turn off automatic garbage collection during a run: it costs a fifth of the time, and finds little."""
    gc.disable()
    try:
        yield
    finally:
        gc.collect()
        gc.enable()


def _run_and_collect(seed: int) -> Outcome:
    with collecting_afterwards():
        return run_seed(seed)
