"""Step 1: the store of a release before 0.5 becomes `snap/db`.

The move is one rename. It leaves the small files of `member/store`, by which `finish_move` knows of it.

If `member/store` is on another file system, the data stays in `member/store/db`, and `snap/db` is a link to it. A
self-repair keeps the new store there, and the old one as `db.NUMBER.old`. A restore that replaces the link puts its
store into `snap`; `member/store/db` is then outdated, and the operator can delete it.
"""

import errno
import logging
import os

from etcdkit.base.disk.files import sync_directory
from etcdkit.base.log import log_info
from etcdkit.server.datadir.facts import DatabaseFacts, Facts
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.upgrade import old_layout
from etcdkit.server.upgrade.recognise import find_second_database


def is_due(data_dir: DataDir) -> bool:
    return old_layout.has_marks(data_dir)


def run(facts: Facts, log: logging.Logger) -> None:
    data_dir = facts.data_dir
    if facts.database.path == data_dir.db:
        return
    data_dir.make()
    if find_second_database(facts):  # the bbolt file that the store was made from
        data_dir.db.replace(data_dir.imported_db)
    _move(data_dir, facts.database)
    log_info(log, "moved the store of an earlier release", path=str(data_dir.db))


def _move(data_dir: DataDir, store: DatabaseFacts) -> None:
    folder = store.path.parent.parent
    if folder != old_layout.folder_of(data_dir):
        old_layout.retire_store(data_dir)
    if not store.has_checksums:
        old_layout.mark_without_checksums(data_dir.db)
    try:
        store.path.rename(data_dir.db)
    except OSError as error:
        if error.errno != errno.EXDEV:
            raise
        # The link leads nowhere until the rename. It is relative, because a container may mount the directory anywhere.
        data_dir.db.unlink(missing_ok=True)
        target = folder.parent.resolve() / folder.name / data_dir.db.name
        data_dir.db.symlink_to(os.path.relpath(target, data_dir.snap.resolve()))
        sync_directory(data_dir.snap)
        store.path.rename(target)
    for changed in (data_dir.snap, folder, store.path.parent):
        sync_directory(changed)
