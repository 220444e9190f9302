"""A store under writes whose content follows from its applied index, and the steps of its defragmentation.

python -m tests.unit.storage.backend.jobs.defragmenting DIRECTORY STEP      kills itself at that step
"""

import os
import signal
import sys
import time

from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.schema.buckets import AUTH_USERS, KEY
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.patience import PATIENCE_SECONDS

KEPT = 400
LONG_NAME = b"user" * 200


def value_of(index):
    return b"%08d" % index * (1 + index * 37 % 700)


def write(backend, entries):
    for _ in range(entries):
        index = backend.consistent_index + 1
        backend.put(KEY, encode_revision(index, 0), value_of(index))
        if index > KEPT:
            backend.delete(KEY, encode_revision(index - KEPT, 0))
        backend.put(AUTH_USERS, LONG_NAME, b"%d" % index)
        backend.end_entry(index, 1)


def check(backend):
    last = backend.consistent_index
    expected = [(encode_revision(index, 0), value_of(index)) for index in range(max(1, last - KEPT + 1), last + 1)]
    assert backend.scan(KEY, b"", None) == expected
    assert backend.scan(AUTH_USERS, b"", None) == [(LONG_NAME, b"%d" % last)]


def poll_until(backend, condition):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        assert time.monotonic() < deadline
        backend.poll(time.monotonic())
        if not backend.has_work():
            time.sleep(0.002)


def steps_of(backend, job, entries=40):
    """Run the job, with writes before each of its waits. Yield as it begins each wait. Raise JobError."""
    reached = []

    def with_stop(wait):
        def stop_and_wait(argument):
            reached.append(argument)
            while reached:
                yield
            return (yield from wait(argument))

        return stop_and_wait

    job._wait, job._on_thread = with_stop(job._wait), with_stop(job._on_thread)
    try:
        while True:
            poll_until(backend, lambda: reached or job.poll())
            if not reached:
                return
            write(backend, entries)
            if backend._jobs.holder is None:
                backend.flush()
            yield
            reached.clear()
    finally:
        del job._wait, job._on_thread
        reached.clear()


def main(directory, last_step):
    backend = Backend.open(directory)
    write(backend, KEPT)
    job = backend.start_defragment()
    for step, _ in enumerate(steps_of(backend, job)):
        if step == int(last_step):
            print(backend.committed_index, job._child.process.pid if job._child else 0, flush=True)
            os.kill(os.getpid(), signal.SIGKILL)
    backend.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
