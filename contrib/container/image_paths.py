"""Chooses the working directory and the default data directory, so that the volumes of other images are found.

    image                         working directory    default data directory
    upstream's                    /var/lib/etcd        NAME.etcd in the working directory
    upstream's, up to 3.5.6       /                    the same
    this one                      /                    /var/lib/etcdkit/data

A WORKDIR could serve only one of the two working directories. /var/lib/etcd exists here only if a mount creates it.

These rules are frozen, because they decide where existing data is found. A new layout gets only the refusal to start
empty. tests/clients/test_image_paths.py has all choices as a table.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Sequence
from glob import escape, glob
from pathlib import Path

ROOT = Path("/")
UPSTREAM_DIR = Path("/var/lib/etcd")
DATA_DIR = Path("/var/lib/etcdkit/data")


def has_data(folder: Path) -> bool:
    """A folder that this user cannot open may have data, too. The member then reports that it has no access."""
    return os.path.isdir(folder / "member") or (os.path.isdir(folder) and not os.access(folder, os.X_OK))


class Mounts:
    """The mount table of a process. Its files are read only if a choice depends on them."""

    def __init__(self, process: Path = Path("/proc/self")) -> None:
        self._process = process

    def is_on_volume(self, folder: Path) -> bool:
        if not os.path.isdir(folder):
            return False
        return folder.stat().st_dev != ROOT.stat().st_dev and not os.statvfs(folder).f_flag & os.ST_RDONLY

    def is_mounted_by_user(self, folder: Path) -> bool:
        """For the image's VOLUME, a runtime otherwise mounts a randomly named folder, which no later container gets."""
        sources = [fields[3] for fields in self._read("mountinfo") if fields[4] == bytes(folder)]
        return bool(sources) and not re.search(rb"/[0-9a-f]{64}(/|$)", sources[-1])

    def list_points(self) -> list[Path]:
        def unescape(point: bytes) -> bytes:
            return re.sub(rb"\\([0-7]{3})", lambda code: bytes([int(code[1], 8)]), point)

        return [Path(os.fsdecode(unescape(fields[1]))) for fields in self._read("mounts")]

    def _read(self, name: str) -> list[list[bytes]]:
        """Without the list, a member could start empty beside its data, or on a volume that no later container gets."""
        try:
            return [line.split() for line in (self._process / name).read_bytes().splitlines()]
        except OSError as error:
            reason = f"{error.filename}: {error.strerror}"
            sys.exit(f"etcd: cannot find the volumes: {reason}; set data-dir to an absolute path")


def count_found(base: Path, paths: Sequence[str]) -> int:
    """Count the parts of the relative paths that exist below `base`. A new file counts by its folders."""
    count = 0
    for path in paths:
        if os.path.isabs(path):
            continue
        found = base
        for part in Path(path).parts:
            found /= part
            if not os.path.exists(found):
                break  # the value of a put can have thousands of slashes
            count += part != ".."
    return count


def choose_working_dir(mounts: Mounts, paths: Sequence[str], data_dir: str = "") -> Path:
    """Existing data decides first, then the other paths. Without either, upstream's directory must be a volume."""
    current = Path.cwd()
    if current not in (ROOT, UPSTREAM_DIR) or not os.path.isdir(UPSTREAM_DIR):
        return current
    if data_dir and not os.path.isabs(data_dir):
        for base in (current, UPSTREAM_DIR, ROOT):
            if has_data(base / data_dir):
                return base
    here, there = (count_found(base, [data_dir, *paths]) for base in (current, UPSTREAM_DIR))
    if there > here or (here == 0 and mounts.is_on_volume(UPSTREAM_DIR) and os.access(UPSTREAM_DIR, os.X_OK)):
        return UPSTREAM_DIR
    return current


def enter_working_dir_of_tool(mounts: Mounts) -> None:
    """For etcdctl and etcdutl, where any word may be a path."""
    if os.environ.get("PWD") == os.getcwd():
        return  # started by a shell, whose next command looks for the files here
    words = [word.partition("=")[2] if word.startswith("-") else word for word in sys.argv[1:]]
    words += [value for name, value in os.environ.items() if name.startswith("ETCDCTL_")]
    enter(choose_working_dir(mounts, words))


def enter(folder: Path) -> None:
    if folder != Path.cwd():  # a user may lack access to the directory that it was started in
        os.chdir(folder)


def choose_data_dir(mounts: Mounts, name: str, *, prefers_working_dir: bool) -> Path:
    """Existing data comes first, then a folder that was mounted for it, then a volume."""
    current = Path.cwd()
    folders = [DATA_DIR, *(base / f"{name}.etcd" for base in (UPSTREAM_DIR, current, ROOT, DATA_DIR.parent))]
    if prefers_working_dir:
        folders.insert(0, current / f"{name}.etcd")
    if found := [folder for folder in folders if has_data(folder)]:
        for other in sorted({folder for folder in found if not folder.samefile(found[0])}):
            print(f"etcd: using {found[0]}, although {other} has data too; choose with data-dir", file=sys.stderr)
        return found[0]
    mounted = [folder for folder in folders if os.path.exists(folder)]
    on_volumes = [
        folder for folder in folders if folder.parent != DATA_DIR.parent and mounts.is_on_volume(folder.parent)
    ]
    if not prefers_working_dir and mounts.is_mounted_by_user(DATA_DIR.parent):
        # The working directory is then for something else, such as certificates or temporary files.
        on_volumes = [folder for folder in on_volumes if folder.parent == UPSTREAM_DIR]
    return [*mounted, *on_volumes, DATA_DIR][0]


def find_unused_data(mounts: Mounts, data_dir: Path) -> list[Path]:
    """Return the data directories at the top of the volumes, or one level below.

    Those next to `data_dir` do not count: they belong to other members, or were moved aside to replace this one.
    """
    found = set()
    for mount in mounts.list_points():
        if ROOT in mount.parents and mounts.is_on_volume(mount):
            for pattern in ("member/snap", "*/member/snap"):
                found |= {Path(path).parent.parent for path in glob(f"{escape(str(mount))}/{pattern}")}
    return sorted(folder for folder in found if folder.parent != data_dir.parent or folder.parent == ROOT)
