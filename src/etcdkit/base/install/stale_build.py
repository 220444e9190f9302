"""Warns at the start of a checkout if a compiled module is older than its source.

A compiled module hides its .py file, so an edit has no effect until it is built. `tools/compiled.py` notes in `build/`
what was compiled, one line a source, as sha256sum prints it. An installed wheel has no such file and gets no warning.
"""

import os
import sys
from importlib.machinery import EXTENSION_SUFFIXES, SOURCE_SUFFIXES, ExtensionFileLoader, FileFinder, SourceFileLoader
from pathlib import Path
from typing import Final

CHECKOUT: Final = Path(__file__).parents[4]
# Relative to the checkout, as the file names inside it.
NOTE: Final = "build/compiled-sources.sha256"


def warn_if_stale(checkout: Path = CHECKOUT) -> None:
    """Print one line to stderr if a source changed after it was compiled."""
    source = find_changed(checkout)
    if source:
        print(f"warning: {source} changed after it was compiled; its old code runs until `make dev`", file=sys.stderr)


def stay_uncompiled(checkout: Path = CHECKOUT) -> None:
    """If nothing is compiled now, ignore what a later build adds: compiled modules work only with each other."""
    package = checkout / "src" / "etcdkit"
    if package.is_dir() and not any(package.glob("*__mypyc.*")):
        prefer_sources(package)


def prefer_sources(package: Path = CHECKOUT / "src" / "etcdkit") -> None:
    """From now on, import the `.py` files of `package` instead of the compiled modules beside them."""

    def make_finder(path: str) -> FileFinder:
        if not Path(path).is_relative_to(package):
            raise ImportError  # the next hook takes it
        return FileFinder(path, (SourceFileLoader, SOURCE_SUFFIXES), (ExtensionFileLoader, EXTENSION_SUFFIXES))

    sys.path_hooks.insert(0, make_finder)
    for path in [path for path in sys.path_importer_cache if Path(path).is_relative_to(package)]:
        del sys.path_importer_cache[path]


def find_changed(checkout: Path) -> str:
    """Return the first source that changed after it was compiled; "" if there is none, or if nothing was compiled."""
    note = checkout / NOTE
    try:
        noted_at = note.stat().st_mtime
    except OSError:
        return ""
    for line in note.read_text().splitlines():
        digest, _, source = line.partition("  ")
        path = f"{checkout}/{source}"
        # The time alone does not suffice: a checkout of another branch and back changes it. So newer files are hashed.
        try:
            if os.stat(path).st_mtime > noted_at and _digest_of(path) != digest:
                return source
        except OSError:
            return source
    return ""


def _digest_of(path: str) -> str:
    import hashlib

    return hashlib.sha256(Path(path).read_bytes()).hexdigest()
