"""The compiled code must not depend on the libraries that are installed where pip builds it."""

import ast
import configparser
import sys

from tools.compiled import REPOSITORY

# Their types come from the sources or from the requirements of the build.
KNOWN = {"etcdkit", "google", "mypy_extensions", "typing_extensions", "_typeshed", *sys.stdlib_module_names}


def find_imports():
    for path in (REPOSITORY / "src/etcdkit").rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_bytes())):
            if isinstance(node, ast.Import):
                yield from (alias.name for alias in node.names)
            elif isinstance(node, ast.ImportFrom) and not node.level:
                yield node.module


def test_mypyc_skips_every_library():
    settings = configparser.ConfigParser()
    settings.read(REPOSITORY / "tools/mypyc.ini")
    [section] = [name for name in settings if settings[name].get("follow_imports") == "skip"]

    libraries = {name.split(".")[0] for name in find_imports()} - KNOWN
    assert set(section.removeprefix("mypy-").split(",")) == {f"{name}.*" for name in libraries}
