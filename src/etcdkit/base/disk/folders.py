"""Guards for work that fills a folder: what a failure may delete, and who owns the result."""

import logging
import os
import shutil
import stat
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from etcdkit.base.disk.files import sync_name
from etcdkit.base.disk.presence import exists

_log = logging.getLogger(__name__)


@contextmanager
def removing_on_failure(folder: Path) -> Iterator[set[str]]:
    """Create `folder` if it is missing, and yield the names in it. If the block fails, remove what it has added.

    The removal uses a descriptor, because after a mount the path leads to other data. Parents are removed only if this
    call made them and they are empty: another process may use them, too.
    """
    with ExitStack() as opened, ExitStack() as undo:
        for path in reversed([path for path in (folder, *folder.parents) if not exists(path)]):
            path.mkdir(mode=0o700, exist_ok=path != folder)
            undo.callback(_remove_if_empty, path)
            sync_name(path)
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
        opened.callback(os.close, descriptor)
        found = set(os.listdir(descriptor))
        undo.callback(_remove_added, descriptor, found)
        yield found
        undo.pop_all()


def _remove_if_empty(folder: Path) -> None:
    with suppress(OSError):
        folder.rmdir()


def _remove_added(descriptor: int, found: set[str]) -> None:
    with suppress(OSError):  # the first failure is the one to report
        for name in set(os.listdir(descriptor)) - found:
            if stat.S_ISDIR(os.lstat(name, dir_fd=descriptor).st_mode):
                shutil.rmtree(name, ignore_errors=True, dir_fd=descriptor)
            else:
                os.unlink(name, dir_fd=descriptor)


@contextmanager
def keeping_owner(folder: Path, *written: Path) -> Iterator[None]:
    """If root works in the `folder` of another user, give that user root's files below `written` afterwards.

    Otherwise the member, which runs as that user, could not open them.
    """
    owner = folder.stat() if os.geteuid() == 0 and exists(folder) else None
    try:
        yield
    finally:
        if owner is not None and owner.st_uid != 0:
            for path in filter(Path.exists, written):
                try:
                    _change_owner(path, owner)
                except OSError as error:
                    _log.warning("cannot give the new files in %s to user %d: %s", path, owner.st_uid, error)


@contextmanager
def inheriting_owner(original: Path, *files: Path) -> Iterator[None]:
    """If root rewrites the file `original` of another user, give that user those of `files` that are root's then."""
    owner = original.stat()
    with ExitStack() as stack:
        if os.geteuid() == 0 and owner.st_uid != 0:
            for file in files:
                folder = os.open(file.parent, os.O_RDONLY | os.O_DIRECTORY)  # now: a link may change during the work
                stack.callback(os.close, folder)
                stack.callback(_give_if_present, folder, file.name, owner)
        yield


def _give_if_present(folder: int, name: str, owner: os.stat_result) -> None:
    try:
        _give(folder, name, owner)
    except FileNotFoundError:
        pass
    except OSError as error:
        _log.warning("cannot give the new file %s to user %d: %s", name, owner.st_uid, error)


def _change_owner(folder: Path, owner: os.stat_result) -> None:
    for _, _, names, descriptor in os.fwalk(folder):
        for name in (".", *names):
            _give(descriptor, name, owner)


def _give(folder: int, name: str, owner: os.stat_result) -> None:
    """Links are skipped: the user could have pointed them at any of root's files."""
    found = os.lstat(name, dir_fd=folder)
    if found.st_uid == 0 and (name == "." or (stat.S_ISREG(found.st_mode) and found.st_nlink == 1)):
        os.chown(name, owner.st_uid, owner.st_gid, dir_fd=folder, follow_symlinks=False)
