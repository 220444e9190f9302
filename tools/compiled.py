"""The modules that mypyc compiles (tools/compiled.toml), and whether the build is up to date.

    python tools/compiled.py digest     print what names the sources, as they are now
    python tools/compiled.py requirements GROUP...    print the packages that a build with `cython` or `mypyc` needs
    python tools/compiled.py remove     take away what was compiled: the .py files run
    python tools/compiled.py note       remember that what was compiled was made from the sources as they are now

A compiled module hides its .py file. Whoever edits one and forgets to build would run the old code: tests refuse to,
and the programs warn (src/etcdkit/base/install/stale_build.py reads the note).
"""

import hashlib
import re
import sys
import sysconfig
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Final

REPOSITORY: Final = Path(__file__).resolve().parent.parent
SUFFIX: Final[str] = sysconfig.get_config_var("EXT_SUFFIX")
# Parsing the files would add seconds to each start of pytest.
IMPORT: Final = re.compile(r"^ *(?:from|import) (etcdkit[\w.]*)(?: import (\([^)]*|.*))?", re.MULTILINE)


class Compiled:
    """The compiled modules of one checkout."""

    def __init__(self, root: Path = REPOSITORY) -> None:
        self._root = root
        self._note = root / "build" / "compiled-sources.sha256"

    def groups(self) -> dict[str, list[str]]:
        """Return the sources of each group, relative to the checkout."""
        return tomllib.loads((self._root / "tools" / "compiled.toml").read_text())

    def sources(self) -> list[str]:
        """Return the compiled modules and all that they import: mypyc builds in the types and constants of those."""
        sources = [source for group in self.groups().values() for source in group]
        seen: set[str] = set()
        for source in sources:  # the list grows meanwhile
            for name in _imported_names((self._root / source).read_text(encoding="utf-8")):
                if name not in seen:
                    seen.add(name)
                    sources += [path for path in self._files_of(name) if path not in sources]
        return sources

    def _files_of(self, module: str) -> list[str]:
        stem = f"src/{module.replace('.', '/')}"
        return [path for path in (f"{stem}.py", f"{stem}.pyi", f"{stem}/__init__.py") if (self._root / path).is_file()]

    def sums(self) -> str:
        """Return a line for each source, as sha256sum prints it."""
        return "".join(f"{_digest((self._root / source).read_bytes())}  {source}\n" for source in self.sources())

    def digest(self) -> str:
        """Return a hash of all sources."""
        return _digest(self.sums().encode())

    def products(self) -> list[Path]:
        """Return the extension modules that mypyc made: one beside each .py file, and one for each group.

        If a source has moved, its old extension module is among them: Python could still import it.
        """
        package = self._root / "src" / "etcdkit"
        noted = self._note.read_text().splitlines() if self._note.exists() else []
        sources = {self._root / line.partition("  ")[2] for line in noted}
        return [
            path
            for path in package.rglob(f"*{SUFFIX}")
            if path.name.removesuffix(SUFFIX).endswith("__mypyc")
            or (source := path.with_name(path.name.removesuffix(SUFFIX) + ".py")).exists()
            or source in sources
        ]

    def remove(self) -> None:
        for path in self.products():
            path.unlink()
        self._note.unlink(missing_ok=True)

    def note(self) -> None:
        self._note.parent.mkdir(exist_ok=True)
        self._note.write_text(self.sums())

    def is_stale(self) -> bool:
        """Return whether there are compiled modules that were made from other sources."""
        if not self.products():
            return False
        return not self._note.exists() or self._note.read_text() != self.sums()


def _imported_names(code: str) -> Iterator[str]:
    for module, names in IMPORT.findall(code):
        yield module
        for name in re.findall(r"\w+", names):  # it may be a module of that package
            yield f"{module}.{name}"


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def main(words: list[str]) -> int:
    compiled = Compiled()
    match words:
        case ["digest"]:
            print(compiled.digest())
        case ["requirements", *groups]:
            project = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())
            compilers = [package for group in groups for package in project["dependency-groups"][group]]
            print(*project["build-system"]["requires"], *compilers)
        case ["remove"]:
            compiled.remove()
        case ["note"]:
            compiled.note()
        case _:
            print(__doc__, file=sys.stderr)
            return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
