"""The npm package etcd3 sees the same in the real etcd and in ours."""

from pathlib import Path

import pytest

from tests.clients.running import node_with, run_program_on_both

pytestmark = pytest.mark.slow(order=4)


def test_etcd3_of_npm(tmp_path: Path) -> None:
    node, modules = node_with("npm", "etcd3@1.1.2")
    seen = run_program_on_both(tmp_path, [str(node)], "use_etcd3.js", NODE_PATH=str(modules))
    assert seen.ours == seen.theirs
