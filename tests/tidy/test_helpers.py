"""A newcomer finds a test's helpers: beside the test, or in tests/support."""

import re
from functools import cache

from tests.tidy.survey import REPOSITORY

# These have a subject of their own, so they stay in their folder although other folders build on them.
LENT = (
    "tests.clients.patroni_node",
    "tests.clients.running",
    "tests.compare",
    "tests.released",
    "tests.sim.scripted",
    "tests.soak",
)
# Text instead of syntax trees: it is faster, and it sees the programs that tests keep in strings.
IMPORT = re.compile(r"^ *(?:import (tests\b[\w.]*)|from (tests\b[\w.]*) import (\([^)]*\)|.*))", re.MULTILINE)


@cache
def read_folder(folder):
    return {path.relative_to(REPOSITORY): path.read_text() for path in sorted((REPOSITORY / folder).rglob("*.py"))}


def find_imports(text):
    """Yield the full name of all that is imported from the package `tests`."""
    for module, source, names in IMPORT.findall(text):
        if module:
            yield module
        for name in re.findall(r"(\w+)(?: as \w+)?", re.sub(r"#.*", "", names)):
            yield f"{source}.{name}"


def imports_in(folder):
    return [(path, name) for path, text in read_folder(folder).items() for name in find_imports(text)]


def test_nothing_imports_a_test_file():
    found = [f"{path}: {name}" for path, name in imports_in("tests") if ".test_" in name]
    assert not found, "move it to a helper module beside its users, or a fixture to conftest.py"


def test_what_several_folders_use_is_in_support():
    found = [
        f"{path}: {name}"
        for path, name in imports_in("tests")
        if name.split(".")[1] not in (path.parts[1], "support")
        and (path.parts[1] == "support" or not name.startswith(LENT))
    ]
    assert not found, "move it to tests/support"
    assert {path.name for path in (REPOSITORY / "tests").glob("*.py")} == {"__init__.py", "conftest.py"}


def test_only_tests_import_tests():
    folders = ("benchmarks", "contrib", "examples", "sim", "tools")
    assert not [f"{path}: {name}" for folder in folders for path, name in imports_in(folder)]


def test_ctl_is_defined_once():
    """A method of that name is fine: it adds what its object knows."""
    found = [path.as_posix() for path, text in read_folder("tests").items() if re.search(r"def ctl\((?!self\b)", text)]
    assert found == ["tests/support/etcdctl.py"]


def test_each_form_of_an_import_is_seen():
    lines = [
        "import tests.a.b",
        "    from tests.c import d as e, f  # why",
        "from tests import (\n  g,\n  h,\n)",
        "import os",
    ]
    assert list(find_imports("\n".join(lines))) == ["tests.a.b", "tests.c.d", "tests.c.f", "tests.g", "tests.h"]
