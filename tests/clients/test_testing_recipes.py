"""The ways to install the pytest plugin in docs/develop/testing.md, typed in a project that pins an old uvicorn.

A wheel stands for the git URL, so that it is built once; test_install.py installs from git.
"""

import os
import shutil
import sys

import pytest
import yaml

from etcdkit.base.version import RELEASE
from tests.clients.commands import run
from tests.support.environments import uv_folder
from tests.support.manual.page_blocks import read_blocks, shell_blocks
from tests.support.reference import REPOSITORY, reference_binary

pytestmark = pytest.mark.slow(order=4)

PAGE = "docs/develop/testing.md"
URL = "git+https://example.org/etcdkit.git"
PROJECT = """
[project]
name = "shop"
version = "1"
requires-python = ">=3.15"
dependencies = ["uvicorn==0.40.0"]
"""


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    folder = tmp_path_factory.mktemp("wheel")
    shutil.copytree(REPOSITORY / "src", folder / "src", ignore=shutil.ignore_patterns("*.so", "__pycache__"))
    for name in ("MANIFEST.in", "README.md", "pyproject.toml", "setup.py"):
        shutil.copy(REPOSITORY / name, folder)
    command = [sys.executable, "-m", "pip", "wheel", "-q", "--no-deps", "--no-build-isolation", "."]
    run(command, folder, {"ETCDKIT_NO_EXTENSIONS": "1"})
    return next(folder.glob("*.whl"))


@pytest.fixture
def type_in_project(wheel, tmp_path):
    project = tmp_path / "project"
    project.mkdir()
    (project / "pyproject.toml").write_text(PROJECT)
    first = next(block for block in read_blocks() if block.page == PAGE)
    (project / "test_greeting.py").write_text(first.text)

    def type_in(script, *folders):
        variables = {
            "PATH": os.pathsep.join([*map(str, folders), os.defpath]),
            "PYTHON": sys.executable,
            "UV_PYTHON": os.path.realpath(sys.executable),
            "UV_TOOL_DIR": str(tmp_path / "tools"),
            "UV_TOOL_BIN_DIR": str(tmp_path / "bin"),
            "UV_CACHE_DIR": str(wheel.parent / "cache"),
            "GITHUB_PATH": str(tmp_path / "github-path"),
        }
        printed = run(["bash", "-ec", script.replace(URL, wheel.as_uri())], project, variables)
        assert " 2 passed" in printed
        assert list(project.glob(".venv/lib/*/site-packages/uvicorn-0.40.0.dist-info"))
        return printed

    return type_in


def test_pip_with_upstream_on_the_path(type_in_project):
    upstream = reference_binary("etcd")
    before = '"$PYTHON" -m venv .venv; . .venv/bin/activate; pip install -q uvicorn==0.40.0\n'

    printed = type_in_project(before + shell_blocks(PAGE, "Installation")[0], upstream.parent)

    assert f"\netcd: upstream etcd 3.5.1, {upstream}\n" in printed


def test_uv(type_in_project, tmp_path):
    printed = type_in_project(shell_blocks(PAGE, "Installation")[1], uv_folder(), tmp_path / "bin")

    assert f"\netcd: etcdkit {RELEASE}, {tmp_path}/bin/etcd\n" in printed


def test_the_commands_of_the_github_job(type_in_project, tmp_path):
    workflow = (REPOSITORY / "examples/testing/github-actions.yml").read_text()
    commands = [step["run"] for step in yaml.safe_load(workflow)["jobs"]["test"]["steps"] if "run" in step]
    before = f'uv add --dev pytest "etcdkit @ {URL}"; touch "$GITHUB_PATH"\n'
    # What a runner does between two steps.
    between = '\nfor folder in $(cat "$GITHUB_PATH"); do PATH=$folder:$PATH; done\n'

    printed = type_in_project(before + between.join(commands), uv_folder())

    assert f"\netcd: etcdkit {RELEASE}, {tmp_path}/bin/etcd\n" in printed
