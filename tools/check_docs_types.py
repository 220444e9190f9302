"""Checks the types of the Python code in the manual, and in the docstrings of both clients. `make check` runs it."""

import inspect
import re
import subprocess
import sys
import tempfile
import textwrap
from pathlib import Path
from typing import Final

import etcdkit
import etcdkit.admin

REPOSITORY: Final = Path(__file__).resolve().parent.parent
BLOCK: Final = re.compile(r"```python\n(.*?)```", re.DOTALL)
# The code is written as a user writes it: not every function has annotations.
SETTINGS: Final = "# mypy: allow-untyped-defs, allow-untyped-calls\n"
# Programs for frameworks that only their test installs. The page shows one of them.
WEB_EXAMPLE: Final = REPOSITORY / "examples/web"
WEB_PAGE: Final = REPOSITORY / "docs/develop/web.md"
WEB_SETTINGS: Final = '# mypy: allow-untyped-decorators, disable-error-code="import-not-found,import-untyped"\n'
# What the examples of one method take from those of another.
KNOWN_NAMES: Final = "session: int, added: Member, config: {0}Mirror, lock: {0}Lock, downloads: {0}Semaphore"


def page_code(page: Path) -> str:
    """Return all blocks of a page as one program, each at its line of the page."""
    text = page.read_text()
    for module in re.findall(r"^# (\w+)\.py$", text, re.MULTILINE):  # its names are in this program already
        text = re.sub(rf"(?m)^from {module} import .*$", "", text)
    parts = BLOCK.split(text)
    return "".join(f"\n{part}" if at % 2 else "\n" * part.count("\n") for at, part in enumerate(parts))


def docstring_code(half: str) -> str:
    """Return a function for each example of the client whose names begin with `half`."""
    functions = ["from etcdkit import (" + ", ".join(etcdkit.__all__) + ")\n"]
    for name in (each.removeprefix("Async") for each in etcdkit.__all__ if each.startswith("Async")):
        owner = getattr(etcdkit, half + name)
        for method, member in inspect.getmembers_static(owner) if name == "Client" else vars(owner).items():
            text = member if method == "__doc__" else member.__doc__ if inspect.isfunction(member) else ""
            if code := "".join(BLOCK.findall(inspect.cleandoc(text or ""))):
                head = f"async def {name}_{method}(client: {half}Client, {KNOWN_NAMES.format(half)}) -> None:\n"
                functions.append(head + textwrap.indent(code, "    "))
    return "\n".join(functions)


def main() -> int:
    pages = [REPOSITORY / "README.md", *sorted((REPOSITORY / "docs").rglob("*.md"))]
    pages.remove(WEB_PAGE)
    programs = {
        f"{page.stem.replace('-', '_')}_md": page_code(page) for page in pages if BLOCK.search(page.read_text())
    }
    programs |= {f"web_{at}": path.read_text() + WEB_SETTINGS for at, path in enumerate(WEB_EXAMPLE.glob("*.py"))}
    programs |= {"admin_docstring": "".join(BLOCK.findall(etcdkit.admin.__doc__ or ""))}
    programs |= {"docstrings": docstring_code(""), "async_docstrings": docstring_code("Async")}
    with tempfile.TemporaryDirectory() as folder:
        paths = [Path(folder, f"{name}.py") for name in programs]
        for path, code in zip(paths, programs.values(), strict=True):
            path.write_text(code + SETTINGS)
        return subprocess.run(
            [sys.executable, "-m", "mypy", "--pretty", *paths], cwd=REPOSITORY, check=False
        ).returncode


if __name__ == "__main__":
    sys.exit(main())
