"""The file `member/self-repair.json`: what a member has learned about its own files, for its next start."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from etcdkit.base.files import sync_directory, write_atomically
from etcdkit.base.invariant import StorageError
from etcdkit.storage.wal.files import storage_errors

FILE_NAME: Final = "self-repair.json"
# A disk that needs more is failing, and each repair costs a peer a copy of its store.
DAILY_REPAIRS_MAX: Final = 3
DAY_SECONDS: Final = 24 * 3600


@dataclass(frozen=True, slots=True, kw_only=True)
class RepairRecord:
    lost_id: int = 0  # this member ID has lost entries that it had acknowledged
    is_replaced: bool = False  # the cluster has removed the old ID, and its files are being moved aside
    corrupt_mtime_ns: int = 0  # of the store, after the running member found it corrupt; another file is not meant
    applied_index: int = 0  # of that store
    is_unchecked: bool = False  # the repaired store was not compared with the peers' yet
    differs: bool = False  # it was, and it must not serve again
    repairs_total: int = 0
    repair_times: list[int] = field(default_factory=list)  # Unix seconds of the last DAILY_REPAIRS_MAX repairs

    def may_repair(self, now: float) -> bool:
        # Both directions count, because the clock may have been set back.
        return sum(abs(now - then) < DAY_SECONDS for then in self.repair_times) < DAILY_REPAIRS_MAX


class RecordFile:
    """It is read at each use, because a volume may be mounted while the member waits. Raises StorageError."""

    def __init__(self, member_path: Path) -> None:
        self.path = member_path / FILE_NAME

    def load(self) -> RepairRecord:
        try:
            record = RepairRecord(**json.loads(self.path.read_bytes()))
            numbers = asdict(record)
            times = numbers.pop("repair_times")
            if not all(isinstance(value, int) for value in (*numbers.values(), *times)):
                raise ValueError("a value is not a number")
        except (FileNotFoundError, NotADirectoryError):
            return RepairRecord()
        except (OSError, ValueError, TypeError) as error:
            raise StorageError(
                f"cannot read {self.path} ({error}), so this member does not know whether it has lost log entries. "
                "Delete the file while all other members are healthy"
            ) from None
        return record

    def update(self, **changes: Any) -> None:
        old = self.load()
        if (new := replace(old, **changes)) == old:
            return
        with storage_errors(f"cannot write {self.path}"):
            self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            write_atomically(self.path, json.dumps(asdict(new)).encode())
            sync_directory(self.path.parent.parent)

    def count_repair(self, now: float, **changes: Any) -> None:
        old = self.load()
        times = [*old.repair_times, int(now)][-DAILY_REPAIRS_MAX:]
        self.update(repairs_total=old.repairs_total + 1, repair_times=times, **changes)
