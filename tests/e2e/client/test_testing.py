"""The blocks of docs/develop/testing.md, as a user runs them. The sample project: tests/clients/test_wheels.py."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import REPOSITORY

pytestmark = pytest.mark.slow(order=5)

PYTEST = ("-m", "pytest", "-W", "error", "-p", "no:cacheprovider")
PAGE_TESTS = 7


def write_blocks(folder: Path) -> list[str]:
    """Write each Python block of the page into the file that its first line names; return the names."""
    folder.mkdir()
    page = (REPOSITORY / "docs" / "develop" / "testing.md").read_text()
    blocks = re.findall(r"```python\n# (\w+\.py)\n(.*?)```", page, re.DOTALL)
    assert len(blocks) == page.count("```python")
    for name, text in blocks:
        (folder / name).write_text(text)
    return [name for name, _ in blocks]


def run(folder: Path, *arguments: str) -> str:
    done = subprocess.run(
        [sys.executable, *arguments],
        cwd=folder,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    assert done.returncode == 0, done.stdout
    return done.stdout


def test_the_page_works(tmp_path: Path) -> None:
    page = tmp_path / "page"
    assert "program.py" in write_blocks(page)

    assert f"{PAGE_TESTS} passed" in run(page, *PYTEST)
    assert run(page, "program.py").startswith("a member at 127.0.0.1:")
    run(page, "embedded.py")
    assert (page / "my.etcd/member").is_dir()


def test_the_service_of_the_recipes_passes_its_test(tmp_path: Path) -> None:
    page = (REPOSITORY / "docs/develop/recipes.md").read_text()
    for name, text in re.findall(r"```python\n# (\w+\.py)\n(.*?)```", page, re.DOTALL):
        (tmp_path / name).write_text(text.replace("Client()", f"Client(timeout={PATIENCE_SECONDS})"))

    assert "1 passed" in run(tmp_path, *PYTEST)
