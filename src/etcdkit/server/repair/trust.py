"""Says how far each range of revisions in a state of a database can be trusted. Only `level_of` assigns a level.

The other modules collect evidence, or act on levels:

    level           the report               the replay of later entries
    LOST            names the range          ends at the first one that depends on keys
    CONTRADICTED    names the record         the same
    ZEROED          names the record         the same
    INHERITED       names the record         goes on: the member has worked with this value, too
    UNCHECKED       notes the last revision  goes on
    CONFIRMED       is silent                goes on
    VERIFIED        is silent                goes on

A record has the level of its range, unless it shows a sign of damage itself.
"""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, IntEnum, auto
from itertools import pairwise
from typing import Final, NamedTuple

from etcdkit.server.repair.database_state import Checksum, DatabaseState, PutRecord
from etcdkit.server.repair.log_alignment import LogAlignment
from etcdkit.storage.backend.salvage.walk import Gap
from etcdkit.storage.schema.revisions import decode_revision

_FIRST_WRITE: Final = 2  # an empty database has the revision 1


class Level(IntEnum):
    """From the least trust to the most."""

    LOST = auto()
    CONTRADICTED = auto()  # no request in the log wrote it
    ZEROED = auto()  # it looks like a lost sector, but may be binary data
    INHERITED = auto()  # contradicted, and so is the same record in the file that it came from
    UNCHECKED = auto()
    CONFIRMED = auto()  # by the log
    VERIFIED = auto()  # by a checksum


class LogVerdict(Enum):
    """What the log says about a record."""

    SILENT = auto()
    AGREES = auto()
    DIFFERS = auto()  # according to the alignment, which refused repeats of older requests can mislead
    DISPROVES = auto()  # it has every request since the database was empty


class Copy(Enum):
    """Whether another file has the same record."""

    NONE = auto()
    SOUND = auto()
    CONTRADICTED = auto()  # by that file's own part of the log


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """All that is known about a range, or about one record."""

    checksum: Checksum
    log: LogVerdict = LogVerdict.SILENT
    copy: Copy = Copy.NONE
    has_zeros: bool = False
    is_lost: bool = False


def level_of(evidence: Evidence) -> Level:
    """The first row that applies decides."""
    checksum, log, copy = evidence.checksum, evidence.log, evidence.copy
    # Only a checksum that is as old as its record outweighs an alignment: a later one may be that of a corrupt record.
    is_contradicted = log == LogVerdict.DISPROVES or (log == LogVerdict.DIFFERS and checksum != Checksum.OWN)
    rows = (
        (evidence.is_lost, Level.LOST),
        (is_contradicted and copy == Copy.NONE, Level.CONTRADICTED),
        (is_contradicted and copy == Copy.CONTRADICTED, Level.INHERITED),
        (checksum in (Checksum.OWN, Checksum.PRESUMED_OWN), Level.VERIFIED),
        (log == LogVerdict.AGREES, Level.CONFIRMED),
        (evidence.has_zeros and copy == Copy.NONE and not checksum.may_be_own, Level.ZEROED),
    )
    return next((level for applies, level in rows if applies), Level.UNCHECKED)


class TrustRange(NamedTuple):
    revisions: range
    level: Level


class Trust:
    """The levels of one state."""

    def __init__(self, state: DatabaseState, alignment: LogAlignment, witnesses: Iterable[Trust] = ()) -> None:
        """`witnesses` are states of other files. Each is read, if this one has a suspect."""
        self._state = state
        self._alignment = alignment
        # The records that rank below UNCHECKED.
        self.suspects = self._find_suspects({})
        if self.suspects:
            self.suspects = self._find_suspects(self._find_copies(witnesses))

    @property
    def may_mislead_replay(self) -> bool:
        """Whether a value may differ from the one that the member has worked with."""
        return any(level < Level.INHERITED for level in self.suspects.values())

    @property
    def unchecked_until(self) -> int:
        """The last revision in which a changed byte would not be noticed; 0 if there is none."""
        ranges = self.list_ranges(gaps=())  # a gap may still have some of its records
        return max((each.revisions[-1] for each in ranges if each.level == Level.UNCHECKED), default=0)

    def list_ranges(self, gaps: Sequence[Gap]) -> list[TrustRange]:
        """Divide all revisions of the state. `gaps` are those in its keys that could not be filled."""
        state, compared_after = self._state, self._alignment.compared_after
        end = state.revision + 1
        lost = [each for gap in gaps if (each := _revisions_in(gap, end))]
        starts, stops = sorted(each.start for each in lost), sorted(each.stop for each in lost)
        edges = {_FIRST_WRITE, state.checksums.migrated_until + 1, compared_after + 1, end}
        edges.update(edge for each in lost for edge in (each.start, each.stop))
        ranges: list[TrustRange] = []
        for first, stop in pairwise(sorted(edge for edge in edges if _FIRST_WRITE <= edge <= end)):
            evidence = Evidence(
                checksum=state.checksums.of(first),
                log=LogVerdict.AGREES if first > compared_after else LogVerdict.SILENT,
                is_lost=bisect_right(starts, first) > bisect_right(stops, first),
            )
            ranges.append(TrustRange(range(first, stop), level_of(evidence)))
        return ranges

    def count(self, level: Level, gaps: Sequence[Gap]) -> int:
        """Return how many revisions and suspects have a level."""
        ranges = [each.revisions for each in self.list_ranges(gaps) if each.level == level]
        return sum(each.stop - each.start for each in ranges) + list(self.suspects.values()).count(level)

    def _find_suspects(self, copies: dict[PutRecord, Copy]) -> dict[PutRecord, Level]:
        zeroed, unlogged = self._state.zeroed, self._alignment.unlogged
        suspects: dict[PutRecord, Level] = {}
        for record in sorted(zeroed | unlogged):
            evidence = Evidence(
                checksum=self._state.checksums.of(record.revision),
                log=self._ask_log(record),
                copy=copies.get(record, Copy.NONE),
                has_zeros=record in zeroed,
            )
            if (level := level_of(evidence)) < Level.UNCHECKED:
                suspects[record] = level
        return suspects

    def _ask_log(self, record: PutRecord) -> LogVerdict:
        if record in self._alignment.unlogged:
            return LogVerdict.DISPROVES if self._alignment.is_complete else LogVerdict.DIFFERS
        return LogVerdict.AGREES if record in self._alignment.logged_zeros else LogVerdict.SILENT

    def _find_copies(self, witnesses: Iterable[Trust]) -> dict[PutRecord, Copy]:
        copies: dict[PutRecord, Copy] = {}
        for witness in witnesses:
            for record in witness._state.find_records(self.suspects):
                if witness.suspects.get(record) == Level.CONTRADICTED:
                    copies[record] = Copy.CONTRADICTED
                else:
                    copies.setdefault(record, Copy.SOUND)
        return copies


def _revisions_in(gap: Gap, end: int) -> range:
    """Return the revisions between the records around a gap."""
    first = decode_revision(gap.after)[0] + 1 if gap.after else _FIRST_WRITE
    return range(first, decode_revision(gap.before)[0] if gap.before else end)
