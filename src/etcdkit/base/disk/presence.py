"""Whether files are there. Only a missing name means "no"; every other failure is raised as OSError.

`Path.exists`, `Path.is_dir` and `Path.glob` also answer "no" if a folder cannot be read. Code that decides about data
must not use them: it would take a store behind a closed folder for a lost one.
"""

import fnmatch
import os
import stat
from pathlib import Path


def exists(path: Path, *, follow_symlinks: bool = True) -> bool:
    return _find_mode(path, follow_symlinks=follow_symlinks) is not None


def is_directory(path: Path) -> bool:
    return stat.S_ISDIR(_find_mode(path, follow_symlinks=True) or 0)


def list_matching(folder: Path, pattern: str) -> list[Path]:
    """Return the entries of `folder` whose names match a shell pattern, sorted; none if the folder is missing."""
    try:
        names = os.listdir(folder)
    except FileNotFoundError, NotADirectoryError:
        return []
    return [folder / name for name in sorted(fnmatch.filter(names, pattern))]


def _find_mode(path: Path, *, follow_symlinks: bool) -> int | None:
    try:
        return path.stat(follow_symlinks=follow_symlinks).st_mode
    except FileNotFoundError, NotADirectoryError:
        return None
