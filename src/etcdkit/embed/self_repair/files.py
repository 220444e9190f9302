"""The changes that a repair makes to a data directory. They keep the old store until the new one is confirmed.

A repair builds no store. It leaves files from which the decision table (server.datadir) does. After a crash
at any step, that table either finds them, or refuses again, and the repair is repeated. All raise OSError.
"""

import os
import shutil
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from etcdkit.base.disk.files import sync_directory, sync_name, write_atomically
from etcdkit.base.disk.presence import exists, is_directory, list_matching
from etcdkit.base.host import system
from etcdkit.embed.self_repair.rules import record_snapshot
from etcdkit.pb.raft_values import Snapshot
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.upgrade import old_layout
from etcdkit.storage.files import make_directory
from etcdkit.storage.snap.snapshotter import Snapshotter, parse_snap_name
from etcdkit.storage.wal import Wal

CORRUPT_NAME: Final = "corrupt"
# Ends the name of a file that was set aside on its own volume.
_KEPT_SUFFIX: Final = ".old"


def install_snapshot(facts: Facts, snapshot: Snapshot, donor_term: int) -> None:
    """Make a peer's snapshot, whose `.snap.db` is saved, the one that the log continues."""
    data_dir = facts.data_dir
    wal, contents = Wal.open(str(data_dir.wal), facts.log.start)
    with closing(wal):
        Snapshotter(str(data_dir.snap)).save(snapshot)
        record_snapshot(wal, contents.hard_state, snapshot, donor_term)
        set_store_aside(facts, snapshot.index)


def set_store_aside(facts: Facts, index: int) -> None:
    """Move away the store, and the `.snap` files after `index`: a start would not go back before them."""
    data_dir = facts.data_dir
    aside = data_dir.member / CORRUPT_NAME
    for path in list_matching(data_dir.snap, "*.snap"):
        if (name := parse_snap_name(path.name)) and name[1] > index:
            _move(path, aside / path.name)
    for path in dict.fromkeys([facts.database.path, data_dir.db]):  # two in the layout before 0.5
        if exists(path):
            # The first one stays until a repair is confirmed.
            _move_store(path, aside / ("db.later" if exists(aside / "db") else "db"))


def delete_old_store(aside: Path) -> None:
    """Delete what `set_store_aside` has kept, as far as possible. The peers must have confirmed the new store."""
    with suppress(OSError):
        for path in aside.iterdir():
            _delete_kept_file(path)
    shutil.rmtree(aside, ignore_errors=True)


def set_segments_aside(segments: list[Path]) -> None:
    for path in segments:
        _move(path, Path(f"{path}.broken"))


def set_member_aside(data_dir: DataDir) -> Path:
    """Move away all data of a member, and return where to. Its directories stay, because they may be mount points."""
    aside = data_dir.member / time.strftime("lost-%Y%m%dT%H%M%SZ", time.gmtime())
    old_layout.retire_store(data_dir)
    for name, directory in (("snap", data_dir.snap), ("wal", data_dir.wal)):
        for path in list_matching(directory, "*"):
            if path == data_dir.db:
                _move_store(path, aside / name / path.name)
            elif not is_directory(path):
                _move(path, aside / name / path.name)
    return aside


def _move_store(path: Path, target: Path) -> None:
    """A store behind a link stays on its volume. The link then leads to an empty file, for the next store."""
    if not path.is_symlink():
        _move(path, target)
        return
    file = path.resolve()
    kept = Path(f"{file}.{time.time_ns()}{_KEPT_SUFFIX}")
    make_directory(str(target.parent))
    _delete_kept_file(target)
    target.unlink(missing_ok=True)
    target.symlink_to(os.path.relpath(kept, target.parent.resolve()))
    sync_directory(target.parent)
    kept.hardlink_to(file)
    sync_directory(file.parent)
    write_atomically(file, b"")


def _delete_kept_file(link: Path) -> None:
    if link.is_symlink() and link.resolve().suffix == _KEPT_SUFFIX:
        link.resolve().unlink(missing_ok=True)


def _move(path: Path, target: Path) -> None:
    make_directory(str(target.parent))
    shutil.move(path, target, copy_function=_copy_durably)
    sync_directory(target.parent)
    sync_directory(path.parent)


def _copy_durably(path: str, target: str) -> None:
    """A move to another volume, as from a --wal-dir, deletes the original after this."""
    shutil.copy2(path, target)
    with open(target, "rb") as file:
        system.fsync(file.fileno())
    sync_name(target)
