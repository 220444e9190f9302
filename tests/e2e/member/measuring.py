"""Measures a member's memory, and what its streams may hold."""

import re
import threading
from contextlib import contextmanager
from pathlib import Path

from etcdkit.base.host.memory_plan import VALUE_CACHE_BYTES
from tests.support.harness import EtcdProcess


def resident_bytes(pid: int) -> int:
    found = re.search(r"VmRSS:\s+(\d+) kB", Path(f"/proc/{pid}/status").read_text())
    assert found is not None
    return int(found[1]) * 1024


@contextmanager
def anonymous_growth(pid):
    """Yield a list that gets samples of how far the anonymous memory is above its size at the start."""

    def read():
        return 1024 * int(re.search(r"RssAnon:\s+(\d+) kB", Path(f"/proc/{pid}/status").read_text())[1])

    def sample():
        while not ending.wait(0.005):
            samples.append(read() - before)

    before, samples, ending = read(), [0], threading.Event()
    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield samples
    finally:
        ending.set()
        sampler.join()


def stream_bytes_max(plan):
    """Return what stalled streams may cost: their pool, two thirds of the reserve, and the values that were read."""
    return plan.pool_bytes["streams"] + 2 * plan.reserve_bytes // 3 + VALUE_CACHE_BYTES


def address_of(server: EtcdProcess) -> tuple[str, int]:
    host, port = server.endpoint.rsplit(":", 1)
    return host, int(port)
