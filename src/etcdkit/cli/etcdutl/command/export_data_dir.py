"""etcdutl export-data-dir NEW --data-dir DIR: makes a data directory on which Go's etcd goes on as this member."""

from pathlib import Path
from typing import Final

from etcdkit.admin.errors import file_errors
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.common.output import print_error
from etcdkit.cli.etcdutl.session import OfflineSession
from etcdkit.server.repair.export_data_dir import export_data_dir

DONE: Final = (
    "Exported {source} to {target}.\n"
    "Start etcd {version} with --data-dir={target}, and with the same other flags. "
    "It is the same member: never start it on both."
)
NOT_READY: Final = (
    "The cluster has come down to {version}, but this member stopped before it was ready for that. "
    "For etcd {version}, start the member once more on {source}, stop it, and export again."
)
UNCOMMITTED: Final = (
    "Warning: do not start upstream on this export with --force-new-cluster: it can drop the last acknowledged writes. "
    "If you need that flag, use it with etcdkit first, and export again. A start without it is safe.\n"
)


def run(session: OfflineSession) -> None:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "export-data-dir requires exactly one argument, the directory to make")
    source, target = session.flags.string("data-dir"), session.words[0]
    with file_errors(target):
        exported = export_data_dir(session.data_dir(), Path(target))
    print(DONE.format(source=source, target=target, version=exported.needed.name))
    if exported.has_uncommitted:
        print_error(UNCOMMITTED)
    if exported.needed != exported.of_cluster:
        print(NOT_READY.format(source=source, version=exported.of_cluster.name))
