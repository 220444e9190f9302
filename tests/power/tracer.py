"""Finds the places at which a program syncs or renames a file, and holds it there: the test's end of tracer.c.

The product has no hook for this, so a new sync or rename is a new place without a change to the tests.
"""

import os
import re
import socket
import subprocess
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

# The name of an abstract socket, which only the test's own network namespace has.
ADDRESS = "etcdkit-power"
REPORT_BYTES_MAX = 1 << 14
# Indexes, terms, times and random parts of names differ from run to run.
VARYING = re.compile(r"[0-9a-f]{16,}|\d{8}T\d{6}Z|(?<=/tmp)\d+|(?<=/)[01](?=\.tmp)")


class Place(NamedTuple):
    call: str
    path: str  # relative to the first disk
    new_path: str  # of a rename
    number: int  # 1 for the first such call

    def __str__(self):
        return f"{self.call} {self.path}{' to ' + self.new_path if self.new_path else ''} #{self.number}"


def preload(folder):
    """Trace the programs that inherit this process's environment."""
    library, source = folder / "tracer.so", Path(__file__).with_suffix(".c")
    subprocess.run(["cc", "-std=gnu23", "-shared", "-fPIC", "-o", library, source], check=True)
    os.environ.update(LD_PRELOAD=str(library), POWER_TRACER=ADDRESS)


@contextmanager
def tracing(disks, on_place):
    """Call `on_place(when, place)` in a thread, "before" and "after" each call on these disks. The call waits."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener, ThreadPoolExecutor(1) as pool:
        listener.bind(f"\0{ADDRESS}")
        listener.listen()
        serving = pool.submit(_serve, listener, disks, on_place)
        try:
            yield
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            serving.result()


def _serve(listener, disks, on_place):
    counts = Counter()
    with listener.dup() as own:
        try:
            while connection := _accept(own):
                with connection:
                    when, *call = connection.recv(REPORT_BYTES_MAX).decode().split("\t")
                    # A killed process may have sent nothing.
                    if call and any(Path(call[1]).is_relative_to(disk.path) for disk in disks):
                        name = (call[0], *(_shorten(path, disks[0]) for path in call[1:]))
                        counts[name] += when == "before"
                        on_place(when, Place(*name, counts[name]))
        finally:
            own.shutdown(socket.SHUT_RDWR)  # After a failure, no process may wait for this thread.


def _accept(listener):
    try:
        return listener.accept()[0]
    except OSError:  # it was shut down
        return None


def _shorten(path, disk):
    return path and VARYING.sub("*", os.path.relpath(path, disk.path))
