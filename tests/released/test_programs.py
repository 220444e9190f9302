"""The examples and the pages' code of each release run against today's package. To add a release:

git archive COMMIT examples README.md docs/develop | xz > tests/released/programs/COMMIT.tar.xz
"""

from __future__ import annotations

import re
import subprocess
import sys
import tarfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.harness import clean_environment
from tests.patience import PATIENCE_SECONDS, wait_until

# In this order: the command, a text that it prints, and whether it then goes on running.
EXAMPLES = (
    ("accounts deposit anna 10", "anna: 10", False),
    ("accounts move anna bert 3", "", False),
    ("accounts audit", "total: 10", False),
    ("register web 127.0.0.1:1", "127.0.0.1:1 is registered", True),
    ("balance /", "127.0.0.1:1 does not answer", True),
    ("config set db/host here", "", False),
    ("config follow", "db/host = here", True),
    ("elect anna", "anna leads", True),
    ("lock backup echo held", "held", False),
    ("notify send hello", "", False),
    ("progress report resize 25%", "", False),
    ("progress watch", "resize: 25%", True),
    ("slots downloads 2 echo runs", "runs", False),
    ("work_queue put resize", "", False),
    ("work_queue take", "resize", False),
)


@pytest.fixture(params=sorted(Path(__file__).with_name("programs").iterdir()), ids=lambda path: path.name[:7])
def release(request, tmp_path):
    with tarfile.open(request.param) as archive:
        archive.extraction_filter = getattr(tarfile, "tar_filter", None)  # Python before 3.11.4 has none
        archive.extractall(tmp_path)
    return tmp_path


def page_of(release, name):
    docs = release / "docs"
    return next(docs.rglob(name), docs / name)


def blocks(page):
    return re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL) if page.exists() else []


def run(folder, *words, **variables):
    environment = clean_environment(variables)
    done = subprocess.run(
        [sys.executable, *words], cwd=folder, env=environment, capture_output=True, text=True, timeout=PATIENCE_SECONDS
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_the_examples(release, etcd_server, etcd):
    folder, variables = release / "examples", {"ETCD": f"http://{etcd_server.endpoint}", "TTL": "600"}
    names = {path.stem for path in folder.glob("*.py")}
    assert names and names <= {command.split()[0] for command, _, _ in EXAMPLES}
    with ExitStack() as stack:
        for command, text, goes_on in EXAMPLES:
            name, *words = command.split()
            if name in names and not goes_on:
                assert text in run(folder, f"{name}.py", *words, **variables)
            elif name in names:
                printed = release / f"{name}.txt"
                output = stack.enter_context(printed.open("w"))
                program = [sys.executable, "-u", folder / f"{name}.py", *words]
                process = subprocess.Popen(program, env=clean_environment(variables), stdout=output, stderr=output)
                stack.callback(process.wait)
                stack.callback(process.kill)
                wait_until(lambda: text in printed.read_text() or process.poll() is not None, command)  # noqa: B023
                assert text in printed.read_text()


def test_the_pages(release, etcd_server, etcd):
    """The blocks of python.md are one program; those of the other pages are one each."""
    manual = blocks(page_of(release, "python.md"))
    assert len(manual) >= 12
    for code in ("".join(manual), *blocks(release / "README.md"), *blocks(page_of(release, "embedding.md"))):
        code = code.replace("127.0.0.1:2379", etcd_server.endpoint)
        run(release, "-c", code, ETCDCTL_ENDPOINTS=etcd_server.endpoint)
    assert (release / "backup.db").stat().st_size > 0


def test_the_page_about_testing(release):
    folder = release / "page"
    folder.mkdir()
    for code in blocks(page_of(release, "testing.md")):
        (folder / code.split()[1]).write_text(code)
    assert " passed" in run(folder, "-m", "pytest", "-p", "no:cacheprovider")
