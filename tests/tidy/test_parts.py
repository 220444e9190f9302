"""`make test` and `make test-rest ARGS=--full` together run each test once."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from itertools import chain
from pathlib import Path

from tests.support.parts import covers, read_slow
from tools.compiled import REPOSITORY
from tools.gate import STEPS

FILES = {
    "pytest.ini": "[pytest]\naddopts = --import-mode=importlib",
    "tests/slow.txt": """
[test]
tests/test_b.py
[test-rest]
# long
tests/z
tests/test_a.py::test_slow # one
[full]
tests/z/test_z.py::test_long
[sample]
tests/test_a.py
""",
    "tests/z/test_z.py": "def test_z(): pass\ndef test_long(): pass",
    "tests/test_b.py": "def test_b(): pass",
    "tests/test_a.py": """
import os, pytest
@pytest.mark.parametrize("case", [1, 2, 3, 4])
def test_slow(case): pass
def test_slow_not(): pass
@pytest.mark.skipif("HAS_GO" not in os.environ, reason="no Go")
def test_go(): pass
""",
    "conftest.py": """
from parts import Part, add_option
def pytest_addoption(parser): add_option(parser)
def pytest_configure(config): config.pluginmanager.register(Part(config))
""",
}


def test_the_rest_runs_what_is_listed_and_what_was_skipped(tmp_path: Path) -> None:
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    def passed(*words: str, **variables: str) -> list[str]:
        command = [sys.executable, "-m", "pytest", "-q", "-rp", "-p", "xdist", *words]
        variables |= {"PYTHONPATH": f"{tmp_path}:{REPOSITORY}/tests/support", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        printed = subprocess.check_output(command, cwd=tmp_path, env={"PATH": os.defpath} | variables, text=True)
        return re.findall(r"^PASSED .*::test_(.*)", printed, re.MULTILINE)

    assert passed("--part=quick", "--numprocesses=1") == ["b", "slow_not"]
    assert passed("--part=unit", HAS_GO="1") == ["slow_not", "go"]
    assert passed("--part=rest", HAS_GO="1") == ["z", "slow[1]", "slow[4]", "go"]
    assert passed("--part=rest", "--full", HAS_GO="1") == ["z", "long", *(f"slow[{n}]" for n in (1, 2, 3, 4)), "go"]


def test_the_list_names_tests_that_exist() -> None:
    slow = read_slow(REPOSITORY)
    assert list(slow) == ["test", "test-rest", "full", "sample"]
    for entry in chain(*slow.values()):
        path, _, test = entry.partition("::")
        assert (REPOSITORY / path).exists(), entry
        assert not test or f"def {test.partition('[')[0]}(" in (REPOSITORY / path).read_text(), entry


def test_the_gate_runs_what_the_rest_leaves_out() -> None:
    slow = read_slow(REPOSITORY)
    assert "test-rest ARGS=--full" in STEPS.values()
    for entry in slow["full"] + slow["sample"]:
        assert any(covers(listed, entry) for listed in slow["test-rest"]), entry
