"""What a member has learned about its own files, for its next start. These files are in `member/`:

    self-repair.json    the record. A field that is missing leaves its guard in the strictest form
    accept-store        created by an operator: the store needs no witness
    allow-repairs       created by an operator: the daily limit starts anew

Unknown fields are kept. So a field must never change its meaning.
"""

import json
import shlex
from collections.abc import Iterable
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, Final

from etcdkit.base.disk.files import sync_directory, write_atomically
from etcdkit.base.disk.presence import exists
from etcdkit.base.invariant import StorageError
from etcdkit.state.members.roster import Roster
from etcdkit.storage.files import storage_errors

FILE_NAME: Final = "self-repair.json"
# A disk that needs more is failing, and each repair costs a peer a copy of its store.
DAILY_REPAIRS_MAX: Final = 3
DAY_SECONDS: Final = 24 * 3600
_LISTS: Final = ("repair_times", "member_ids", "voter_ids", "learner_ids")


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
    voter_ids: tuple[int, ...] = ()  # at that entry; empty if the roles are unknown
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


_FIELDS: Final = frozenset(asdict(RepairRecord()))


class RecordFile:
    """It is read at each use, because a volume may be mounted while the member waits. Raises StorageError."""

    def __init__(self, member_path: Path) -> None:
        self.path = member_path / FILE_NAME
        self.accept_mark = member_path / "accept-store"
        self.allow_mark = member_path / "allow-repairs"
        self.accept_command = shlex.join(["touch", str(self.accept_mark)])

    def load(self) -> RepairRecord:
        return RepairRecord(**take_fields(self.read_fields(), _FIELDS))

    def save(self, record: RepairRecord) -> None:
        if record == self.load():
            return
        fields = self.read_fields() | asdict(record)
        with storage_errors(f"cannot write {self.path}"):
            self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            write_atomically(self.path, encode_fields(fields))
            sync_directory(self.path.parent.parent)

    def update(self, **changes: Any) -> None:
        self.save(replace(self.load(), **changes))

    def count_repair(self, now: float, record: RepairRecord | None = None, **changes: Any) -> None:
        """Save `record`, or else the present one, with these changes and one more repair."""
        old = record or self.load()
        earlier = () if exists(self.allow_mark) else old.repair_times
        with storage_errors(f"cannot write to {self.path.parent}"):
            self.accept_mark.unlink(missing_ok=True)  # it was meant for the files before this repair
            times = (*earlier, int(now))[-DAILY_REPAIRS_MAX:]
            self.save(replace(old, repairs_total=old.repairs_total + 1, repair_times=times, **changes))
            self.allow_mark.unlink(missing_ok=True)

    def find_limit(self, record: RepairRecord, now: float) -> str:
        """Return why no further repair is allowed; nothing if one is."""
        if record.may_repair(now) or exists(self.allow_mark):
            return ""
        return (
            f"this member was repaired {DAILY_REPAIRS_MAX} times in the last 24 hours. Check its disk; "
            f"to allow more repairs, run `touch {shlex.quote(str(self.allow_mark))}`"
        )

    def read_fields(self) -> dict[str, Any]:
        """Return all fields, also the unknown ones; none if there is no file."""
        try:
            return _parse(self.path.read_bytes())
        except FileNotFoundError, NotADirectoryError:
            return {}
        except (OSError, ValueError, TypeError) as error:
            raise StorageError(
                f"cannot read {self.path} ({error}), so this member does not know whether it has lost log entries. "
                "Delete the file while all other members are healthy"
            ) from None


def encode_fields(fields: dict[str, Any]) -> bytes:
    return json.dumps(fields).encode() + b"\n"


def _parse(content: bytes) -> dict[str, Any]:
    fields = {**json.loads(content)}
    if fields.keys() - _FIELDS and _FIELDS - fields.keys():
        raise ValueError("one field is unknown and another is missing, so a name may be corrupt")
    take_fields(fields, _FIELDS)
    return fields


def take_fields(content: dict[str, Any], names: Iterable[str]) -> dict[str, Any]:
    """Raise ValueError or TypeError."""
    found = {}
    for name in content.keys() & names:
        numbers = tuple(content[name]) if name in _LISTS else (content[name],)
        if not all(isinstance(number, int) for number in numbers):
            raise ValueError("a value is not a number")
        found[name] = numbers if name in _LISTS else content[name]
    return found
