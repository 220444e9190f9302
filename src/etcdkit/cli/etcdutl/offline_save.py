"""`snapshot save --data-dir`: writes the keys of a stopped member to a snapshot file, with its SHA-256 at the end.

The file is the same as that of `etcdctl snapshot save`. What only the log has is in it, too.
"""

from pathlib import Path

from etcdkit.admin.advice import check_nothing_missing, report_of
from etcdkit.admin.archive.folder import append_digest
from etcdkit.base.disk.files import sync_name
from etcdkit.cli.common.output import print_error
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.rescue import rescue
from etcdkit.state.v2store.user_content import encode_backup
from etcdkit.storage.bolt.rewrite import rewrite_bolt
from etcdkit.storage.bolt.v2_trailer import append_trailer


def save(data_dir: DataDir, target: Path, *, apply_uncertain: bool = False, accept_loss: bool = False) -> None:
    """Write the file, which gets its name when it is complete. Raise AdminError, OSError or StorageError."""
    part = target.with_name(target.name + ".part")
    try:
        part.unlink(missing_ok=True)
        with rescue(data_dir, target.with_name(target.name + ".rescue"), apply_uncertain=apply_uncertain) as rescued:
            print_error(report_of(rescued))
            check_nothing_missing(rescued.missing, accept_loss=accept_loss)
            rewrite_bolt(rescued.database, part, {})
            append_trailer(part, encode_backup(rescued.v2store))
        append_digest(part)
        part.rename(target)
        sync_name(target)
    finally:
        part.unlink(missing_ok=True)
