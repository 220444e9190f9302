"""Refuses a restore whose revisions a backup directory already has, as after an earlier restore of the same state.

That takes an explicit bump, or a clock that is behind: otherwise the first start raises the revision above them. The
restore does not choose a larger bump itself: the hosts may have different copies of the directory, and must all get the
same cluster ID.
"""

from pathlib import Path
from typing import Final

from etcdkit.admin.archive.folder import list_archives, parse_name
from etcdkit.admin.errors import AdminError, file_errors
from etcdkit.server.bootstrap.restore_record import RestoreRecord
from etcdkit.server.bootstrap.revision_bump import BUMP_DEFAULT

# For the writes that no archive has. With half a bump, each restore needs one bump more than the one before.
MARGIN_REVISIONS: Final = BUMP_DEFAULT // 2


def find_archived_revision(source: Path, *, is_folder: bool) -> int:
    """Return the highest revision in a backup directory, or in that of an archive; else 0. Raise AdminError."""
    if not is_folder and parse_name(source) is None:
        return 0
    folder = source if is_folder else source.parent
    with file_errors(folder):
        return max((archive.revision for archive in list_archives(folder)), default=0)


def check_bump(record: RestoreRecord, *, latest: int, archived: int) -> None:
    """Raise AdminError unless the archived revisions are cleared. A bump below the default is taken as meant."""
    bump, first = record.revision - latest, record.propose(record.time)
    margin = 0 if first > record.revision else MARGIN_REVISIONS  # the clock has covered the writes since the archive
    if bump >= BUMP_DEFAULT and first < archived + margin:
        rounded = -(-(archived + MARGIN_REVISIONS - latest) // BUMP_DEFAULT) * BUMP_DEFAULT
        raise AdminError(
            f"the backup directory has revisions up to {archived}, as after an earlier restore. This one would go on "
            f"from {first}, so revisions and fencing tokens could repeat. Restore every member with "
            f"--bump-revision={rounded}. To only read the data, pass --bump-revision=0"
        )
