"""A second restore of one state repeats the revisions and the cluster ID of the first, unless its bump is larger.

Only a backup directory can show the first one, by its later archives. The restore then refuses, and does not choose
the bump itself: the hosts may have different copies of the directory, and must all get the same cluster ID.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from etcdkit.admin.archive.folder import list_archives, parse_name
from etcdkit.admin.errors import AdminError, file_errors
from etcdkit.server.bootstrap.revision_bump import BUMP_DEFAULT

# For the writes that no archive has. With half a bump, each restore needs one bump more than the one before.
MARGIN_REVISIONS: Final = BUMP_DEFAULT // 2
IF_REPEATED: Final = (
    "if a cluster has run from an earlier restore of this backup, restore all members again with "
    f"--bump-revision={2 * BUMP_DEFAULT}, or more than last time. Otherwise revisions repeat, and with the same token "
    "a member that misses this restore joins with other data"
)


def find_archived_revision(source: Path, *, is_folder: bool) -> int:
    """Return the highest revision in a backup directory, or in that of an archive; else 0. Raise AdminError."""
    if not is_folder and parse_name(source) is None:
        return 0
    folder = source if is_folder else source.parent
    with file_errors(folder):
        return max((archive.revision for archive in list_archives(folder)), default=0)


def check_bump(*, latest: int, bump: int, archived: int) -> None:
    """Raise AdminError if the bump does not clear the archived revisions. One below the default is taken as meant."""
    needed = archived + MARGIN_REVISIONS - latest
    if BUMP_DEFAULT <= bump < needed:
        rounded = -(-needed // BUMP_DEFAULT) * BUMP_DEFAULT
        raise AdminError(
            f"the backup directory has revisions up to {archived}, as after an earlier restore. This one would go on "
            f"from {latest + bump}, so revisions and fencing tokens could repeat. Restore every member with "
            f"--bump-revision={rounded}. To only read the data, pass --bump-revision=0"
        )
