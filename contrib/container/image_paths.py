"""Chooses the default data directory, so that the volumes of other images are found.

    image                         working directory    default data directory
    upstream's                    /var/lib/etcd        NAME.etcd in the working directory
    upstream's, up to 3.5.6       /                    the same
    this one                      /var/lib/etcd        /var/lib/etcdkit/data

These rules are frozen, because they decide where existing data is found. A new layout gets only the refusal to start
empty. tests/clients/test_image_paths.py has all choices as a table.
"""

import os
import re
import sys
from glob import escape, glob
from pathlib import Path

ROOT = Path("/")
UPSTREAM_DIR = Path("/var/lib/etcd")
DATA_DIR = Path("/var/lib/etcdkit/data")
ADVICE = "set data-dir to the absolute path of the one that you want"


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


def check_relative_data_dir(given: Path) -> None:
    """Exit if an image whose working directory is / has left data at this path. It must not be passed over."""
    other = ROOT / given
    if Path.cwd() == UPSTREAM_DIR and has_data(other) and not (given.exists() and given.samefile(other)):
        sys.exit(f"etcd: {other} has data of etcd, but this member would use {given.absolute()}; {ADVICE}")


def choose_data_dir(mounts: Mounts, name: str, *, prefers_working_dir: bool) -> Path:
    """Existing data comes first, then a folder that was mounted for it, then a volume."""
    current = Path.cwd()
    folders = [DATA_DIR, *(base / f"{name}.etcd" for base in (UPSTREAM_DIR, current, ROOT, DATA_DIR.parent))]
    if prefers_working_dir:
        folders.insert(0, current / f"{name}.etcd")
    if found := [folder for folder in folders if has_data(folder)]:
        for other in sorted({folder for folder in found if not folder.samefile(found[0])}):
            if prefers_working_dir and current == UPSTREAM_DIR:  # started in /, it may have used the other one
                sys.exit(f"etcd: both {found[0]} and {other} have data of etcd; {ADVICE}")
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
