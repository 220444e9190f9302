"""The scratch folder: files for snapshots to followers, which exist until they are sent."""

from __future__ import annotations

import os
import tempfile
import threading
from contextlib import suppress
from pathlib import Path


class ScratchFolder:
    """A folder on the member's disk: `<data-dir>/member/snap`."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def make_file(self) -> Path:
        """Create an empty file. Raise OSError, for example if the disk is full."""
        descriptor, path = tempfile.mkstemp(prefix="db.tmp.", dir=self._path)
        os.close(descriptor)
        return Path(path)

    def remove(self, path: Path) -> None:
        """Remove a file; a failed export may have removed it already."""
        descriptor = None
        with suppress(OSError):
            descriptor = os.open(path, os.O_RDONLY)
        path.unlink(missing_ok=True)
        if descriptor is not None:
            # The blocks are freed by the last close, which takes a second for a gigabyte.
            threading.Thread(target=os.close, args=(descriptor,), name="etcdkit-removal").start()
