"""Step 5: releases 0.5.1 to 1.1 keep a part of the repair record in a second file. This moves it into the first.

Those releases keep the fields that they do not know, and without the second file, each guard holds in its strictest
form. So a rollback is safe. If such a release saves the record, it writes the second file again, which is then newer.
"""

import json
from pathlib import Path
from typing import Any, Final

from etcdkit.base.disk.files import sync_directory, write_atomically
from etcdkit.base.disk.presence import exists
from etcdkit.base.disk.space import check_room
from etcdkit.base.invariant import StorageError
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.record import encode_fields, take_fields

_DETAILS: Final = frozenset(
    ("lost_index", "origin_id", "donor_id", "is_rebuilding", "members_index", "member_ids", "voter_ids", "learner_ids")
)
# One block of the file system.
_RECORD_BYTES: Final = 4096


def is_due(data_dir: DataDir) -> bool:
    return exists(_details_path(data_dir))


def check_room_for(data_dir: DataDir) -> None:
    if is_due(data_dir):
        check_room(data_dir.member, _RECORD_BYTES, reserve_bytes=0)


def run(data_dir: DataDir) -> None:
    file = data_dir.record
    try:
        fields = file.read_fields()
    except StorageError:
        return  # the decision table refuses that, and the operator may still repair the file
    # 0.5.0 writes no final newline, and does not update the details. They are then from before a rollback to it.
    if fields and file.path.read_bytes().endswith(b"\n"):
        guards = {name: value for name, value in fields.items() if name not in _DETAILS}
        write_atomically(file.path, encode_fields(guards | _read_details(data_dir)))
    _details_path(data_dir).unlink()
    sync_directory(data_dir.member)


def _details_path(data_dir: DataDir) -> Path:
    return data_dir.member / "self-repair-details.json"


def _read_details(data_dir: DataDir) -> dict[str, Any]:
    """Return nothing if they are corrupt."""
    try:
        details = {**json.loads(_details_path(data_dir).read_bytes())}
        return take_fields(details, _DETAILS) if details.get("version") == 1 else {}
    except ValueError, TypeError:
        return {}
