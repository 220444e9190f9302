"""What a member's folder holds, read without the member's help."""

from __future__ import annotations

import json
import re
from contextlib import closing
from pathlib import Path

from etcdkit.pb.raft_values import Snapshot
from etcdkit.storage.backend import Backend
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.snap.snapshotter import decode_snapshot_file


def open_without_checksums(member):
    """Make an empty store as releases up to 0.3.0 did, and open it."""
    with closing(StoreFolder(member / "store")) as store:
        path = store.begin_version()
        StoreVersion(path, has_checksums=False).close()
        store.finish_version(path, origin="new", has_checksums=False)
    return Backend.open(member)


def change_in_place(path, old, new):
    """Overwrite each `old` in a file, and nothing else: a process may have it mapped."""
    with path.open("r+b") as file:
        places = [found.start() for found in re.finditer(re.escape(old), file.read())]
        assert places and len(old) == len(new)
        for place in places:
            file.seek(place)
            file.write(new)


def newest_snapshot(directory: Path | str) -> Snapshot:
    """Return the content of the newest `.snap` file, noted in the WAL or not."""
    return decode_snapshot_file(max(Path(directory).glob("*.snap")).read_bytes())


def store_origin(directory: Path) -> str:
    """Return how the current version of a store was made: new, bbolt, snapshot or defragmentation."""
    return str(json.loads((directory / "current").read_bytes())["origin"])
