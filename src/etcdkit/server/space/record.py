"""What a member remembers about its space between starts, in `member/space.json`.

The file is not in the store, so it changes no hash, and upstream and earlier releases ignore it. It names the ID of its
store, so it does not count for other data that is copied into the directory.

A file that is missing or unreadable counts as empty, which is the safe side: history and alarms stay.
"""

import json
import logging
from dataclasses import asdict, dataclass
from pathlib import Path

from etcdkit.base.disk.files import write_atomically
from etcdkit.base.log import log_warn


@dataclass(frozen=True, slots=True, kw_only=True)
class SpaceRecord:
    is_history_new: bool = False  # see `new_history`
    alarm_index: int | None = None  # the applied index at which this member raised NOSPACE itself


class RecordKeeper:
    """Keeps the record in memory only, as the simulator needs it."""

    def __init__(self) -> None:
        self.record = SpaceRecord()

    def save(self, record: SpaceRecord) -> None:
        self.record = record


class SpaceFile(RecordKeeper):
    def __init__(self, path: Path, store_id: str, log: logging.Logger) -> None:
        super().__init__()
        self._path = path
        self._store_id = store_id
        self._log = log
        try:
            self._load()
        except FileNotFoundError:
            pass
        except (OSError, ValueError, KeyError, TypeError) as error:
            log_warn(log, "cannot read the space guard's file; it counts as empty", path=str(path), error=repr(error))

    def _load(self) -> None:
        fields = json.loads(self._path.read_bytes())
        if fields["store_id"] == self._store_id:
            index = fields["alarm_index"]
            self.record = SpaceRecord(
                is_history_new=fields["is_history_new"] is True, alarm_index=None if index is None else int(index)
            )

    def save(self, record: SpaceRecord) -> None:
        """It blocks, which is rare. If the disk is full, the record holds until the member stops."""
        super().save(record)
        try:
            write_atomically(self._path, json.dumps({"store_id": self._store_id} | asdict(record)).encode() + b"\n")
        except OSError as error:
            log_warn(self._log, "cannot write the space guard's file", path=str(self._path), error=str(error))
