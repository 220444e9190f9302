"""`make test` and `make test-rest ARGS=--full` together run each test once."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tools.compiled import REPOSITORY
from tools.gate_steps import STEPS

pytestmark = pytest.mark.slow

FILES = {
    "pytest.ini": "[pytest]\naddopts = --import-mode=importlib\nmarkers =\n medium\n slow\n full\n sample",
    "tests/z/test_z.py": """
import os, pytest
assert "HAS_GO" in os.environ, "the quick part imports a file that has no test for it"
pytestmark = pytest.mark.slow(order=1)
def test_z(): pass
@pytest.mark.full
def test_long(): pass
""",
    "tests/test_b.py": "import pytest\npytestmark = pytest.mark.medium\ndef test_b(): pass",
    "tests/test_a.py": """
import os, pytest
@pytest.mark.slow
@pytest.mark.sample
@pytest.mark.parametrize("case", [1, 2, 3, 4])
def test_slow(case): pass
@pytest.mark.slow(cases=["large"])
@pytest.mark.parametrize("size", ["small", "large"])
def test_size(size): pass
@pytest.mark.skipif("HAS_GO" not in os.environ, reason="no Go")
def test_go(): pass
""",
    "tests/test_c.py": """
import os, pytest
if "HAS_GO" not in os.environ: pytest.skip(allow_module_level=True)
def test_c(): pass
""",
    STEPS["crash"].files: "def test_own_step(): pass",
    "conftest.py": """
from parts import Part, add_option
def pytest_addoption(parser): add_option(parser)
def pytest_configure(config): config.pluginmanager.register(Part(config))
""",
}


def test_the_rest_runs_what_is_slow_and_what_was_skipped(tmp_path: Path) -> None:
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    def passed(*words: str, **variables: str) -> list[str]:
        command = [sys.executable, "-m", "pytest", "-q", "-rp", "-p", "xdist", *words]
        variables |= {
            "PYTHONPATH": f"{tmp_path}:{REPOSITORY}/tests/support:{REPOSITORY}",
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        }
        printed = subprocess.check_output(command, cwd=tmp_path, env={"PATH": os.defpath} | variables, text=True)
        return re.findall(r"^PASSED .*::test_(.*)", printed, re.MULTILINE)

    assert passed("--part=quick", "--numprocesses=1", "--beside-gate") == ["b", "size[small]"]
    assert passed("--part=unit", HAS_GO="1") == ["own_step", "size[small]", "go", "c"]
    assert passed("--part=unit", "tests/test_b.py") == ["b"]
    last = ["size[large]", "go", "c"]
    assert passed("--part=rest", HAS_GO="1") == ["z", "slow[1]", "slow[4]", *last]
    assert passed("--part=rest", "--full", HAS_GO="1") == ["z", "long", *(f"slow[{n}]" for n in (1, 2, 3, 4)), *last]


def test_the_marker_slow_stands_in_the_file_of_its_test() -> None:
    """The rest imports only files that name it, so no part would run a test that gets it from elsewhere."""
    helpers = [path for path in (REPOSITORY / "tests").rglob("*.py") if not path.match("test_*.py")]
    assert [path.name for path in helpers if "mark.slow" in path.read_text()] == ["parts.py"]


def test_the_gate_runs_what_the_rest_leaves_out() -> None:
    assert "--full" in STEPS["test-rest"].short and "--full" in STEPS["test-rest"].long
    for path in (REPOSITORY / "tests").rglob("test_*.py"):
        text = path.read_text()
        assert "mark.slow" in text or not re.search(r"mark\.(full|sample)\b", text), path
