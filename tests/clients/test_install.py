"""Installations from a git URL with pip and with uv, where no compiler works. The repository has today's files."""

import re
import shutil
import subprocess
import sys

import pytest

from etcdkit.testing import EtcdServer
from tests.clients.commands import run
from tests.support.environments import uv_folder
from tests.support.harness import start_etcd
from tests.support.hosts.installation import PATIENT
from tests.support.machine import go_etcd
from tests.support.manual.readme import check_examples
from tests.support.reference import REPOSITORY

pytestmark = [pytest.mark.slow(order=4), pytest.mark.needs("git")]

COMMIT = """
git init -q
git add .
git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -qm test
"""


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    folder = tmp_path_factory.mktemp("source")
    shutil.copytree(REPOSITORY / "src", folder / "src", ignore=shutil.ignore_patterns("*.so", "__pycache__"))
    for name in (".gitignore", "MANIFEST.in", "README.md", "pyproject.toml", "setup.py"):
        shutil.copy(REPOSITORY / name, folder)
    run(["sh", "-ec", COMMIT], folder, {})
    return folder


def install(installer, folder, source, project, *others):
    """Install into a new .venv, and return its `bin`. The build must fetch no compiler."""
    python = folder / ".venv/bin/python"
    run([sys.executable, "-m", "venv", "--without-pip", ".venv"], folder, {})
    if installer == "pip":
        command = [sys.executable, "-m", "pip", "--python", python, "install"]
    else:
        command = [uv_folder() / "uv", "pip", "install", "--python", python]
    command += ["--verbose", f"{project} @ git+file://{source}", *others]
    # With one cache, uv builds the wheel only once.
    variables = {"CC": "false", "UV_CACHE_DIR": str(source.parent / "uv-cache")}

    log = run(["sh", "-c", 'exec "$@" 2>&1', "sh", *command], folder, variables)

    assert not re.findall(r"\b(?:cython|mypy|types.protobuf)(?:-|==)\d", log.lower())
    return python.parent


@pytest.mark.parametrize("installer", ["pip", "uv"])
def test_a_member_serves_the_readme_and_the_sample_project(installer, source, tmp_path):
    programs = install(installer, tmp_path, source, "etcdkit[server]", "pytest", "anyio")

    check_examples(programs, tmp_path / "readme")
    with start_etcd(tmp_path, binary=programs / "etcd") as member:
        variables = {"ETCDCTL_ENDPOINTS": member.endpoint, **PATIENT}
        assert run([programs / "etcdctl", "put", "greeting", "hello"], tmp_path, variables) == "OK\n"
    (warning,) = [line for line in member.log_path.read_text().splitlines() if "HTTP/2 runs in pure Python" in line]
    assert f"etcdkit[server] @ git+file://{source}@" in warning

    shutil.copytree(REPOSITORY / "examples/testing", tmp_path / "project", ignore=shutil.ignore_patterns("__pycache__"))
    assert run([programs / "pytest", "-q", "project"], tmp_path, {}).splitlines()[-1].startswith("10 passed")


@pytest.fixture(scope="module")
def client_only(source, tmp_path_factory):
    return install("uv", tmp_path_factory.mktemp("client"), source, "etcdkit")


@pytest.mark.parametrize("program", ["ours", "3.7.5"])
def test_without_the_extra_the_client_and_etcdctl_work(client_only, program, tmp_path):
    pages = "".join((REPOSITORY / "docs/develop" / name).read_text() for name in ("python.md", "recipes.md"))
    blocks = re.findall(r"```python\n(?!# )(.*?)```", pages, re.DOTALL)
    blocks = [block for block in blocks if "client.settings(" not in block]  # it needs an extra
    tools = "from etcdkit.admin import defragment, diagnose, usage"
    with EtcdServer(executable="" if program == "ours" else str(go_etcd(program) / "etcd")) as server:
        variables = {"ETCDCTL_ENDPOINTS": server.endpoint, **PATIENT}
        run([client_only / "python", "-c", "\n".join([*blocks, tools])], tmp_path, variables)
        assert run([client_only / "etcdctl", "put", "a", "1"], tmp_path, variables) == "OK\n"
    assert (tmp_path / "backup.db").stat().st_size > 0
    done = subprocess.run([client_only / "etcd", "--version"], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr.count("\n")) == (1, 1)
    assert done.stderr.startswith("etcd needs the libraries of a server")
