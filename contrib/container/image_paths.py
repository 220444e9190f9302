"""Chooses the working directory and the default data directory, so that the volumes of other images are found.

    image                         working directory    default data directory
    upstream's                    /var/lib/etcd        NAME.etcd in the working directory
    upstream's, up to 3.5.6       /                    the same
    this one                      /                    /var/lib/etcdkit/data

A WORKDIR could serve only one of the two working directories. /var/lib/etcd exists here only if a mount creates it.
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


def is_on_volume(folder: Path) -> bool:
    if not os.path.isdir(folder):
        return False
    return folder.stat().st_dev != ROOT.stat().st_dev and not os.statvfs(folder).f_flag & os.ST_RDONLY


def read_mounts(name: str) -> list[bytes]:
    """Without the list, a member could start empty beside its data, or on a volume that no later container gets."""
    try:
        return Path("/proc/self", name).read_bytes().splitlines()
    except OSError as error:
        sys.exit(f"etcd: cannot find the volumes: {error.filename}: {error.strerror}; set data-dir to an absolute path")


def is_mounted_by_user(folder: Path) -> bool:
    """For the image's VOLUME, a runtime otherwise mounts a folder with a random name, which no later container gets."""
    mounts = [line.split() for line in read_mounts("mountinfo")]
    sources = [fields[3] for fields in mounts if fields[4] == bytes(folder)]
    return bool(sources) and not re.search(rb"/[0-9a-f]{64}(/|$)", sources[-1])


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


def choose_working_dir(paths: Sequence[str], data_dir: str = "") -> Path:
    """Existing data decides first, then the other paths. Without either, upstream's directory must be a volume."""
    current = Path.cwd()
    if current not in (ROOT, UPSTREAM_DIR) or not os.path.isdir(UPSTREAM_DIR):
        return current
    if data_dir and not os.path.isabs(data_dir):
        for base in (current, UPSTREAM_DIR, ROOT):
            if has_data(base / data_dir):
                return base
    here, there = (count_found(base, [data_dir, *paths]) for base in (current, UPSTREAM_DIR))
    if there > here or (here == 0 and is_on_volume(UPSTREAM_DIR) and os.access(UPSTREAM_DIR, os.X_OK)):
        return UPSTREAM_DIR
    return current


def enter_working_dir_of_tool() -> None:
    """For etcdctl and etcdutl, where any word may be a path."""
    if os.environ.get("PWD") == os.getcwd():
        return  # started by a shell, whose next command looks for the files here
    words = [word.partition("=")[2] if word.startswith("-") else word for word in sys.argv[1:]]
    words += [value for name, value in os.environ.items() if name.startswith("ETCDCTL_")]
    enter(choose_working_dir(words))


def enter(folder: Path) -> None:
    if folder != Path.cwd():  # a user may lack access to the directory that it was started in
        os.chdir(folder)


def choose_data_dir(name: str, *, prefers_working_dir: bool) -> Path:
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
    on_volumes = [folder for folder in folders if folder.parent != DATA_DIR.parent and is_on_volume(folder.parent)]
    if not prefers_working_dir and is_mounted_by_user(DATA_DIR.parent):
        # The working directory is then for something else, such as certificates or temporary files.
        on_volumes = [folder for folder in on_volumes if folder.parent == UPSTREAM_DIR]
    return [*mounted, *on_volumes, DATA_DIR][0]


def find_unused_data(data_dir: Path) -> list[Path]:
    """Return the data directories at the top of the volumes, or one level below.

    Those next to `data_dir` do not count: they belong to other members, or were moved aside to replace this one.
    """
    found = set()
    for line in read_mounts("mounts"):
        mount = os.fsdecode(re.sub(rb"\\([0-7]{3})", lambda code: bytes([int(code[1], 8)]), line.split()[1]))
        if ROOT in Path(mount).parents and is_on_volume(Path(mount)):
            for pattern in ("member/snap", "*/member/snap"):
                found |= {Path(path).parent.parent for path in glob(f"{escape(mount)}/{pattern}")}
    return sorted(folder for folder in found if folder.parent != data_dir.parent or folder.parent == ROOT)
