"""Traces an operation once to find its places, and then runs it again for each cut."""

import posixpath
import threading
from collections import Counter
from typing import NamedTuple

from tests.power.disk import Flushed
from tests.power.hosts import Exited
from tests.power.tracer import Place, tracing

ATTEMPTS_MAX = 3
# A commit that a timer begins may come just after the operation has ended.
LATE_SECONDS = 1.0


class Cut(NamedTuple):
    when: str
    place: Place | None  # None: the operation has ended
    flushed: Flushed

    def __str__(self):
        return f"{self.when} {self.place or 'the end'}, with {self.flushed.value} flushed"


AT_THE_END = Cut("after", None, Flushed.NOTHING)


def list_cuts(places):
    """Return two cuts for each place, each with the harshest state that no other cut has.

    Before a call, any part of the unsynced changes may be on the disk. After a sync, nothing else need be there. After
    a rename, the new name may be there without the file's content.
    """
    return [
        cut
        for place in places
        for cut in (
            Cut("before", place, Flushed.PAGES),
            Cut("after", place, Flushed.JOURNAL if place.call == "rename" else Flushed.NOTHING),
        )
    ]


def trace(operation):
    """Run the operation without a cut. Return its places, and the renames that it has not made durable."""
    places = []
    operation.reset()
    with tracing(operation.host.disks, lambda when, place: when == "after" and places.append(place)):
        operation.run()
        count = len(places)
        operation.host.stop()  # A thread may be between a rename and its sync.
    assert count, "the tracer has seen no call"
    operation.site.kill(operation.victims)
    operation.check(is_finished=True)
    return places[:count], _find_unsynced_renames(places)


def cut_at(operation, cut):
    """Run the operation until the cut, and check the recovery. Return what it has counted.

    Timers decide some commits, so a run may not reach a place. It is then cut at its end, and repeated.
    """
    operation.counts = Counter(cuts=1)
    for _ in range(ATTEMPTS_MAX):
        if _try_cut(operation, cut) or cut.place is None:
            break
        operation.counts["further cuts at the end"] += 1
    else:
        operation.counts["missed places"] += 1
    return operation.counts


def _try_cut(operation, cut):
    """Return whether the run has reached the place."""
    site, victims, is_cut = operation.site, operation.victims, threading.Event()

    def on_place(when, place):
        if (when, place) == (cut.when, cut.place) and operation.host.has_power:
            site.cut(victims, cut.flushed)
            is_cut.set()

    operation.reset()
    with tracing(operation.host.disks, on_place):
        try:
            operation.run()
            is_finished = True
            is_cut.wait(LATE_SECONDS if cut.place else 0)
        except Exited, OSError:
            if operation.host.has_power:
                raise
            is_finished = False
    is_missed = operation.host.has_power
    if is_missed:
        site.cut(victims, cut.flushed)
    site.restore_power()
    operation.check(is_finished=is_finished)
    return not is_missed


def _find_unsynced_renames(places):
    """Return the renames that no sync of the new name's directory follows.

    A cut seldom shows these, because on ext4 a later sync of any file commits all renames. POSIX does not promise that.
    """
    return [
        place
        for number, place in enumerate(places)
        if place.call == "rename"
        and not any(later.path == (posixpath.dirname(place.new_path) or ".") for later in places[number + 1 :])
    ]
