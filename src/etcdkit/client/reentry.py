"""Tells whether a signal handler, or a finalizer, has interrupted the synchronous client in this thread.

The stack is the only record of that which is right at every instruction, and which no exception leaves behind.
"""

from __future__ import annotations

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
