"""What a member has learned about its own files, for its next start. These files are in `member/`:

    self-repair.json            the guards. Release 0.5.0 rejects any other field there
    self-repair-details.json    a version, and all newer fields. Without them, each guard holds in its strictest form
    accept-store                created by an operator: the store needs no witness
    allow-repairs               created by an operator: the daily limit starts anew

Unknown fields are kept. The version rises only if a known detail changes its meaning; such details are not used.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterable
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, Final

from etcdkit.base.disk.files import sync_directory, write_atomically
from etcdkit.base.invariant import StorageError
from etcdkit.state.members.roster import Roster
from etcdkit.storage.wal.files import storage_errors

FILE_NAME: Final = "self-repair.json"
VERSION: Final = 1
# A disk that needs more is failing, and each repair costs a peer a copy of its store.
DAILY_REPAIRS_MAX: Final = 3
DAY_SECONDS: Final = 24 * 3600
_ID_LISTS: Final = ("member_ids", "voter_ids", "learner_ids")
_DETAILS: Final = ("lost_index", "origin_id", "donor_id", "is_rebuilding", "members_index", *_ID_LISTS)
_LISTS: Final = ("repair_times", *_ID_LISTS)
# Release 0.5.0 does not write it. So guards without it were changed after a rollback, and the details are out of date.
_ENDING: Final = b"\n"


@dataclass(frozen=True, slots=True, kw_only=True)
class RepairRecord:
    lost_id: int = 0  # this member ID has lost entries that it had acknowledged
    lost_index: int = 0  # a log that reaches this index is not the one that was short; 0 if that is unknown
    is_replaced: bool = False  # the cluster has removed the old ID, and its files are being moved aside
    corrupt_mtime_ns: int = 0  # of the store, after the running member found it corrupt; another file is not meant
    applied_index: int = 0  # of that store
    is_unchecked: bool = False  # no witness has confirmed the repaired store yet
    origin_id: int = 0  # of that store: the donor, or this member after a rebuild; 0 if that is unknown
    donor_id: int = 0  # of the snapshot that is to replace that store; 0 if that is unknown
    differs: bool = False  # the witnesses contradict it, and it must not serve again
    is_rebuilding: bool = False  # the store is being made from the log
    member_ids: tuple[int, ...] = ()  # for that: all that the cluster has ever accepted
    members_index: int = 0  # up to this entry
    voter_ids: tuple[int, ...] = ()  # at that entry; release 0.6.0 records no roles
    learner_ids: tuple[int, ...] = ()
    repairs_total: int = 0
    repair_times: tuple[int, ...] = ()  # Unix seconds of the last DAILY_REPAIRS_MAX repairs

    def may_repair(self, now: float) -> bool:
        # Both directions count, because the clock may have been set back.
        return sum(abs(now - then) < DAY_SECONDS for then in self.repair_times) < DAILY_REPAIRS_MAX

    def is_log_short(self, *, member_id: int, last_index: int) -> bool:
        return self.lost_id == member_id and not 0 < self.lost_index <= last_index

    def is_unconfirmed_copy(self, member_id: int) -> bool:
        return self.is_unchecked and self.origin_id != member_id

    def with_loss(self, *, member_id: int, index: int) -> RepairRecord:
        """Return the record of a member whose log lacks this index. An earlier guard is never made weaker."""
        if self.lost_id == member_id:
            index = max(index, self.lost_index) if self.lost_index else 0
        return replace(self, lost_id=member_id, lost_index=index)

    @property
    def roster(self) -> Roster:
        return Roster(
            index=self.members_index,
            ids=frozenset(self.member_ids),
            voter_ids=frozenset(self.voter_ids),
            learner_ids=frozenset(self.learner_ids),
        )

    def with_roster(self, roster: Roster) -> RepairRecord:
        return replace(
            self,
            members_index=roster.index,
            member_ids=tuple(sorted(roster.ids)),
            voter_ids=tuple(sorted(roster.voter_ids)),
            learner_ids=tuple(sorted(roster.learner_ids)),
        )

    def without_rebuild(self) -> RepairRecord:
        return replace(self.with_roster(Roster()), is_rebuilding=False)


_GUARDS: Final = frozenset(asdict(RepairRecord())).difference(_DETAILS)


class RecordFile:
    """It is read at each use, because a volume may be mounted while the member waits. Raises StorageError."""

    def __init__(self, member_path: Path) -> None:
        self.path = member_path / FILE_NAME
        self.details_path = member_path / "self-repair-details.json"
        self.accept_mark = member_path / "accept-store"
        self.allow_mark = member_path / "allow-repairs"
        self.accept_command = shlex.join(["touch", str(self.accept_mark)])

    def load(self) -> RepairRecord:
        guards, details = self._read()
        return RepairRecord(**_take_fields(guards, _GUARDS), **_take_fields(details, _DETAILS))

    def save(self, record: RepairRecord) -> None:
        if record == self.load():
            return
        guards, details = self._read()
        for name, value in asdict(record).items():
            (guards if name in _GUARDS else details)[name] = value
        with storage_errors(f"cannot write {self.path}"):
            self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            # The details come first, so that a new guard never stands beside those of an earlier one.
            write_atomically(self.details_path, json.dumps({**details, "version": VERSION}).encode())
            write_atomically(self.path, json.dumps(guards).encode() + _ENDING)
            sync_directory(self.path.parent.parent)

    def update(self, **changes: Any) -> None:
        self.save(replace(self.load(), **changes))

    def count_repair(self, now: float, record: RepairRecord | None = None, **changes: Any) -> None:
        """Save `record`, or else the present one, with these changes and one more repair."""
        old = record or self.load()
        earlier = () if self.allow_mark.exists() else old.repair_times
        with storage_errors(f"cannot write to {self.path.parent}"):
            self.accept_mark.unlink(missing_ok=True)  # it was meant for the files before this repair
            times = (*earlier, int(now))[-DAILY_REPAIRS_MAX:]
            self.save(replace(old, repairs_total=old.repairs_total + 1, repair_times=times, **changes))
            self.allow_mark.unlink(missing_ok=True)

    def find_limit(self, record: RepairRecord, now: float) -> str:
        """Return why no further repair is allowed; nothing if one is."""
        if record.may_repair(now) or self.allow_mark.exists():
            return ""
        return (
            f"this member was repaired {DAILY_REPAIRS_MAX} times in the last 24 hours. Check its disk; "
            f"to allow more repairs, run `touch {shlex.quote(str(self.allow_mark))}`"
        )

    def _read(self) -> tuple[dict[str, Any], dict[str, Any]]:
        try:
            content = self.path.read_bytes()
            guards = _parse_guards(content)
        except (FileNotFoundError, NotADirectoryError):
            return {}, {}
        except (OSError, ValueError, TypeError) as error:
            raise StorageError(
                f"cannot read {self.path} ({error}), so this member does not know whether it has lost log entries. "
                "Delete the file while all other members are healthy"
            ) from None
        return guards, self._read_details() if content.endswith(_ENDING) else {}

    def _read_details(self) -> dict[str, Any]:
        try:
            details = {**json.loads(self.details_path.read_bytes())}
            _take_fields(details, _DETAILS)
        except (OSError, ValueError, TypeError):
            return {}
        return details if details.get("version") == VERSION else {}


def _parse_guards(content: bytes) -> dict[str, Any]:
    guards = {**json.loads(content)}
    if guards.keys() - _GUARDS and _GUARDS - guards.keys():
        raise ValueError("one field is unknown and another is missing, so a name may be corrupt")
    _take_fields(guards, _GUARDS)
    return guards


def _take_fields(content: dict[str, Any], names: Iterable[str]) -> dict[str, Any]:
    """Raise ValueError or TypeError."""
    found = {}
    for name in content.keys() & names:
        numbers = tuple(content[name]) if name in _LISTS else (content[name],)
        if not all(isinstance(number, int) for number in numbers):
            raise ValueError("a value is not a number")
        found[name] = numbers if name in _LISTS else content[name]
    return found
