"""The record of a refused --force-new-cluster; see forced_start.py. It is a text file, and only its presence counts."""

from pathlib import Path
from typing import Final, Protocol

from etcdkit.base.disk.files import sync_directory, write_atomically
from etcdkit.base.disk.presence import exists
from etcdkit.embed.settings.errors import StartError
from etcdkit.storage.files import storage_errors

FILE_NAME: Final = "force-refused"
EARLIER_CAUSE: Final = "its peers had a quorum at an earlier start with this flag"


class ForceRefusalStore(Protocol):
    """Raises StorageError."""

    path: Path

    def save(self, cause: str, /) -> None: ...

    def drop(self) -> None: ...


class ForceRefusalFile:
    def __init__(self, member_path: Path) -> None:
        self.path = member_path / FILE_NAME

    def is_saved(self) -> bool:
        with storage_errors(f"cannot read {self.path}"):
            return exists(self.path)

    def save(self, cause: str) -> None:
        with storage_errors(f"cannot record that --force-new-cluster is refused, because {cause}"):
            write_atomically(self.path, f"--force-new-cluster was refused: {cause}\n".encode())

    def drop(self) -> None:
        with storage_errors(f"cannot remove {self.path}"):
            self.path.unlink(missing_ok=True)
            sync_directory(self.path.parent)


def refuse_force(cause: str, path: Path) -> StartError:
    return StartError(
        f"--force-new-cluster would end a working cluster: {cause}. Remove the flag, and start again. "
        f"To drop the other members and their later writes all the same, stop them, and delete {path}"
    )
