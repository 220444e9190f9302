"""Step 4: removes what is left of the layout before 0.5. It needs the log, which offline commands may not know."""

import logging

from etcdkit.base.disk.files import sync_directory
from etcdkit.base.log import log_warn
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.upgrade import old_layout


def is_due(data_dir: DataDir) -> bool:
    return old_layout.has_marks(data_dir)


def run(facts: Facts, log: logging.Logger) -> None:
    data_dir = facts.data_dir
    if not facts.database.is_intact:
        return  # the marks may prove that `db.imported` belongs to the log
    if facts.database.is_bolt:
        old_layout.forget_snap(data_dir)
        if aside := old_layout.retire_store(data_dir):
            log_warn(log, "member/snap/db replaces the store of an earlier release; kept that", path=str(aside))
    elif facts.log.is_intact and facts.unrecorded_snapshot.index > facts.log.last_index:
        # Those releases have served beside such files. Otherwise they are the sign of an old copy of the log.
        for path in facts.unrecorded:
            path.replace(f"{path}.unused")
            log_warn(log, "set aside a .snap file that the log does not know", path=f"{path}.unused")
        sync_directory(data_dir.snap)
    old_layout.clean_up(data_dir)
