"""What the tidy tests look at: the source files, and the sizes of their functions."""

import ast
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

REPOSITORY: Final = Path(__file__).resolve().parents[2]
SOURCE: Final = REPOSITORY / "src" / "etcdkit"
SIMULATOR: Final = REPOSITORY / "sim"

# Generated from client/aio, except for one file.
GENERATED: Final = SOURCE / "client" / "sync"

FILE_LINES_MAX: Final = 700
FUNCTION_LINES_MAX: Final = 60


def source_files() -> list[Path]:
    """Return our own Python files; what is generated is not ours to tidy."""
    paths = [*SOURCE.rglob("*.py"), *SIMULATOR.rglob("*.py")]
    return sorted(path for path in paths if not path.stem.endswith("_pb2") and path.parent != GENERATED)


def name_of(path: Path) -> str:
    return path.relative_to(SOURCE if path.is_relative_to(SOURCE) else REPOSITORY).as_posix()


def measure_functions(text: str) -> Iterator[tuple[str, int]]:
    """Yield the qualified name of every function and its lines of code: no docstring, comments or blank lines."""
    lines = text.splitlines()

    def walk(node: ast.AST, prefix: str) -> Iterator[tuple[str, int]]:
        for child in ast.iter_child_nodes(node):
            name = prefix
            if isinstance(child, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
                name = f"{prefix}.{child.name}".lstrip(".")
            if isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef):
                yield name, _count_code(child, lines)
            yield from walk(child, name)

    yield from walk(ast.parse(text), "")


def _count_code(function: ast.FunctionDef | ast.AsyncFunctionDef, lines: list[str]) -> int:
    first, last = function.lineno, function.end_lineno or function.lineno
    skipped: set[int] = set()
    if ast.get_docstring(function, clean=False) is not None:
        docstring = function.body[0]
        skipped.update(range(docstring.lineno, (docstring.end_lineno or docstring.lineno) + 1))
    code = 0
    for number in range(first, last + 1):
        line = lines[number - 1].strip()
        if line and not line.startswith("#") and number not in skipped:
            code += 1
    return code


def find_long_functions() -> dict[str, int]:
    return {
        f"{name_of(path)}:{name}": size
        for path in source_files()
        for name, size in measure_functions(path.read_text())
        if size > FUNCTION_LINES_MAX
    }


def tracked_files() -> list[Path]:
    if not (REPOSITORY / ".git").exists() or shutil.which("git") is None:
        pytest.skip("not a git checkout")
    listed = subprocess.run(["git", "ls-files", "-z"], cwd=REPOSITORY, capture_output=True, check=True).stdout
    paths = [REPOSITORY / name for name in listed.decode().split("\0") if name]
    return [path for path in paths if path.is_file()]
