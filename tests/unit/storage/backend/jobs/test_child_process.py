"""On a small store, the imports of a child process are most of a job's cost."""

import subprocess
import sys

import pytest


@pytest.mark.parametrize("module", ["etcdkit.storage.export", "etcdkit.storage.backend.jobs.defragment_child"])
def test_a_child_imports_only_what_it_needs(module):
    code = f"import sys; before = set(sys.modules); import {module}; print(*set(sys.modules) - before)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    ours = {"etcdkit.storage.backend.backend", "etcdkit.storage.wal"}
    libraries = {"google.protobuf", "sortedcontainers", "dataclasses", "logging", "shutil", "subprocess"}
    assert not set(done.stdout.split()) & {*ours, *libraries}
