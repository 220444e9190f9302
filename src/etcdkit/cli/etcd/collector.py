"""Tunes Python's garbage collector for a process that keeps millions of objects and creates thousands per second.

Objects that exist after the start live as long as the process. A garbage collection that walks them finds nothing and
takes 100 ms per million keys, so they are frozen. The young generation consists of the objects of thousands of new
streams; its collection blocks the event loop for about a microsecond per object.

The collector counts objects, not bytes, so a reference cycle can keep a large request for days. Calls and connections
must break their cycles when they end: tests/e2e/limits/test_garbage.py checks that. The library h2 does not, so a
member on h2 collects often.

The settings apply to the whole process, so the command makes them, not the library, which other programs may embed.
"""

import gc
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from etcdkit.transport.http2.choice import choose_implementation

# A thousand writes in flight stay below the first one.
THRESHOLDS: Final = (10_000, 250, 100)
# Each closed connection leaves 43 objects with 15 KiB. A full collection is due after about 500 of them.
THRESHOLDS_ON_H2: Final = (700, 10, 2)
# A start makes about 100,000 objects and hardly any garbage: to look for it took a tenth of its time.
START_THRESHOLD: Final = 200_000


@contextmanager
def lasting_imports() -> Iterator[None]:
    """Collect nothing in the block, and keep its objects out of all later collections."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


def collect_rarely() -> None:
    """Postpone collections during the start; `keep_started_objects` ends that."""
    gc.set_threshold(START_THRESHOLD)


def keep_started_objects() -> None:
    """Take what exists now out of all later collections, and collect less often."""
    gc.freeze()
    thresholds = THRESHOLDS_ON_H2 if choose_implementation() == "h2" else THRESHOLDS
    gc.set_threshold(*thresholds)
