"""pytest loads the plugin by itself, so it must also work in a project that keeps an old pytest."""

import os
import subprocess
import sys

import pytest

from benchmarks.environments import python_environment
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=4)

TESTS = """
def test_without_etcd():
    pass

def test_with_etcd(etcd_env, etcd):
    assert etcd.get("a", timeout=600) is None
"""


@pytest.mark.skipif(sys.version_info >= (3, 14), reason="pytest 6 does not run there")
def test_pytest_6_runs_the_tests(tmp_path):
    (libraries,) = python_environment("pytest6", "pytest==6.2.5").glob("lib/*/site-packages")
    (tmp_path / "test_it.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-p", "etcdkit.testing.pytest_plugin"]
    variables = os.environ | {"PYTHONPATH": str(libraries), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}

    done = subprocess.run(
        command, cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=PATIENCE_SECONDS
    )

    assert "pytest-6.2.5" in done.stdout and "2 passed" in done.stdout, done.stdout + done.stderr
