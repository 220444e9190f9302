"""`__lazy_modules__` names what its file imports, and leaves nothing for a member to import while it serves."""

import ast
import subprocess
import sys

from tests.tidy.survey import name_of, source_files

# Prints the modules that a member may load, and whose lazy imports would still read a file.
WAITING = """
import importlib, pkgutil, sys
import etcdkit.embed.etcd
at_each_start = set(sys.modules)
for package in ("api", "embed", "server", "state"):
    for found in pkgutil.walk_packages(importlib.import_module(f"etcdkit.{package}").__path__, f"etcdkit.{package}."):
        importlib.import_module(found.name)
for name, module in list(sys.modules.items()):
    if name.startswith("etcdkit") and not set(vars(module).get("__lazy_modules__", ())) <= at_each_start:
        print(name)
"""
NEVER_RESOLVED = {
    "etcdkit": "a member imports each name from its own module",
    "etcdkit.client.rpc": "a member imports each name from its own module",
    "etcdkit.client.options": "the dashboard needs only its types, and makes no `Client`",
    "etcdkit.client.rpc.dialing": "a member passes its own TLS context",
    "etcdkit.transport.grpc.keepalive": "only annotations use it",
}


def test_a_member_has_no_lazy_import_left_to_resolve():
    """embed/services.py says why. With `--auto-join` and the dashboard, a member loads parts of the client, too."""
    waiting = subprocess.check_output([sys.executable, "-c", WAITING], text=True).split()

    assert "etcdkit" in waiting
    assert set(waiting) - NEVER_RESOLVED.keys() == set()


def test_each_listed_module_is_imported_at_the_top_of_its_file():
    """Python ignores any other name, so after a rename the import would be eager again."""
    unused = {}
    for path in source_files():
        if "\n__lazy_modules__ = " in (text := path.read_text()):
            listed, imported = set(), set()
            for statement in ast.parse(text).body:
                match statement:
                    case ast.Assign(targets=[ast.Name(id="__lazy_modules__")], value=value):
                        listed = set(ast.literal_eval(value))
                    case ast.ImportFrom(module=module):
                        imported.add(module)
                    case ast.Import(names=names):
                        imported.update(each.name for each in names)
            unused[name_of(path)] = listed - imported

    assert unused
    assert {name: modules for name, modules in unused.items() if modules} == {}
