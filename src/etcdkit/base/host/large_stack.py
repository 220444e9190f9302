"""Runs a function that recurses deeper than Python allows by default, in a thread with a large stack."""

import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Final

# One level of recursion takes less than 1 KiB of the stack. The system provides only the memory that is used.
STACK_BYTES: Final = 64 * 1024 * 1024
LEVELS_MAX: Final = 25_000


def run_with_large_stack[T](function: Callable[[], T]) -> T:
    """Return the result of `function`, or raise its exception. Meanwhile the caller waits."""
    levels, stack_bytes = sys.getrecursionlimit(), threading.stack_size(STACK_BYTES)
    sys.setrecursionlimit(LEVELS_MAX)
    try:
        with ThreadPoolExecutor(1) as pool:
            return pool.submit(function).result()
    finally:
        sys.setrecursionlimit(levels)
        threading.stack_size(stack_bytes)
