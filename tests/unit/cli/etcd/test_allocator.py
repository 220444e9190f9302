"""The allocator's thresholds."""

import subprocess
import sys

from tests.support.patience import PATIENCE_SECONDS

SCRIPT = """
import resource
from etcdkit.cli.etcd.allocator import keep_freed_memory
keep_freed_memory()
bytearray(1 << 20)
before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
for _ in range(200):
    bytearray(1 << 20)
print(resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before)
"""
PAGES_OF_1_MIB = (1 << 20) // 4096


def count_page_faults(script: str) -> int:
    done = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True, timeout=PATIENCE_SECONDS
    )
    return int(done.stdout)


def test_freed_memory_is_used_again_without_new_pages() -> None:
    assert count_page_faults(SCRIPT) < 200 * PAGES_OF_1_MIB // 10


def test_the_users_own_tuning_is_left_alone(monkeypatch) -> None:
    monkeypatch.setenv("GLIBC_TUNABLES", "glibc.malloc.mmap_threshold=131072")

    assert count_page_faults(SCRIPT) > 200 * PAGES_OF_1_MIB // 2
