"""Tells whether a signal handler, or a finalizer, has interrupted the synchronous client in this thread.

The stack is the only record of that which is right at every instruction, and which no exception leaves behind.

Rules for a signal handler
  * It gets a connection of its own, and the interrupted call goes on. So it can release a lock from `acquire`.
  * It must not read the interrupted watch, or use a `client.rpc` that was saved earlier.
  * If it raises, the call ends, and the next one connects again. An acquisition leaves no key and no renewed lease, and
    the next `read` of a watch has no gap. It must not raise TimeoutError, which looks like a socket's timeout.
  * If it raises during a release, that goes on in the background. If the release has not begun, `lock.locked()` is
    still true, and the program must release again.
"""

import sys
from types import FrameType
from typing import Final

RPC_PACKAGE: Final = "etcdkit.client.rpc"


def count_entries() -> int:
    """Return how many calls from other code into the thin client have not returned yet."""
    count, was_inside = 0, False
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        is_inside = frame.f_globals.get("__package__") == RPC_PACKAGE
        if is_inside and not was_inside:
            count += 1
        frame, was_inside = frame.f_back, is_inside
    return count
