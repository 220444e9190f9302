"""Sampling profiler for /debug/pprof/profile: records the stacks of this process's threads a hundred times a second.

A thread of its own records the stack of every other thread, and the CPU time that the thread used since the last
sample. So `cpu` of a stack is real CPU time, and `wall` is the time that the thread stayed there, waiting or not.

Compiled functions (Cython, mypyc) have no frames of their own; their time counts for their callers. The profiler takes
about one per cent of a core while it runs, and nothing otherwise.
"""

import sys
import threading
import time
from collections import defaultdict
from types import FrameType
from typing import Final

from etcdkit.api.ops.profile_file import ProfileFile, StackFrame

# The rate of Go's profiler.
INTERVAL_SECONDS: Final = 0.01
INTERVAL_NS: Final = 10_000_000
# Frames kept of each stack, from the innermost; Go's limit is similar.
DEPTH_MAX: Final = 100
# Distinct stacks kept: some megabytes. All others are counted together.
STACKS_MAX: Final = 20_000
OVERFLOW: Final = (StackFrame("(too many stacks)", "", 0),)

type Stack = tuple[StackFrame, ...]


class Sampler:
    """One profile: call `start`, wait, then `stop` and `file`."""

    def __init__(self) -> None:
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, name="profile", daemon=True)
        # Thread and stack -> number of samples, nanoseconds of CPU time, nanoseconds.
        self._found: defaultdict[tuple[str, Stack], list[int]] = defaultdict(lambda: [0, 0, 0])
        self._used_ns: dict[int, int] = {}  # by the kernel's thread id
        self._begun_ns = self._took_ns = 0
        self.look_count = 0

    def start(self) -> None:
        self._begun_ns = time.time_ns()
        self._thread.start()

    def stop(self) -> None:
        """Stop sampling; waits for one sample at most."""
        self._stopping.set()
        self._thread.join()

    def file(self) -> bytes:
        """Return the profile as a pprof file."""
        profile = ProfileFile([("samples", "count"), ("cpu", "nanoseconds"), ("wall", "nanoseconds")])
        for (thread, stack), values in self._found.items():
            profile.add(stack, values, thread=thread)
        return profile.encode(
            begun_ns=self._begun_ns, took_ns=self._took_ns, period=("wall", "nanoseconds", INTERVAL_NS)
        )

    def _run(self) -> None:
        begun = last = time.monotonic_ns()
        self._look(0)
        while not self._stopping.wait(INTERVAL_SECONDS):
            now = time.monotonic_ns()
            self._look(now - last)
            last = now
        self._took_ns = time.monotonic_ns() - begun

    def _look(self, passed_ns: int) -> None:
        """Record all stacks. The first sample only stores the CPU time that each thread has used before."""
        self.look_count += 1
        frames = sys._current_frames()
        for thread in threading.enumerate():
            frame = frames.get(thread.ident or 0)
            if frame is None or thread is self._thread:
                continue
            used = self._take_used_ns(thread.native_id or 0)
            if not passed_ns:
                continue
            key = (thread.name, stack_of(frame))
            if len(self._found) >= STACKS_MAX and key not in self._found:
                key = (thread.name, OVERFLOW)
            values = self._found[key]
            values[0] += 1
            values[1] += used
            values[2] += passed_ns

    def _take_used_ns(self, native_id: int) -> int:
        """Return a thread's CPU time since the last call; 0 if the system does not provide it."""
        try:
            with open(f"/proc/self/task/{native_id}/schedstat", "rb") as file:
                used = int(file.read().split()[0])
        except OSError, ValueError, IndexError:
            return 0
        before = self._used_ns.get(native_id, used)
        self._used_ns[native_id] = used
        return used - before


def stack_of(frame: FrameType | None) -> Stack:
    """Return the frames, innermost first."""
    stack: list[StackFrame] = []
    while frame is not None and len(stack) < DEPTH_MAX:
        code = frame.f_code
        stack.append(StackFrame(code.co_qualname, code.co_filename, frame.f_lineno))
        frame = frame.f_back
    return tuple(stack)
