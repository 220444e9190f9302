"""The files of the page, as they are in the folder `static`: HTML, CSS and ES modules, without a build step."""

from functools import cache
from pathlib import Path
from typing import Final

FOLDER: Final = Path(__file__).with_name("static")
INDEX: Final = "index.html"
_TYPES: Final = {
    ".html": "text/html; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
}


@cache
def _names() -> dict[str, Path]:
    """Return the files by their names in URLs: only these are served, whatever a path contains."""
    files = (path for path in FOLDER.rglob("*") if path.suffix in _TYPES)
    return {path.relative_to(FOLDER).as_posix(): path for path in files}


def read_file(name: str) -> tuple[bytes, str] | None:
    """Return the content and the type of a file; None if there is none of this name."""
    path = _names().get(name or INDEX)
    return None if path is None else (path.read_bytes(), _TYPES[path.suffix])
