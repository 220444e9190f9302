"""What a rescue can find. Each line of its report is printed from one of these values; no decision reads the words."""

from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar, NamedTuple

from etcdkit.storage.backend.salvage.walk import Gap
from etcdkit.storage.schema import buckets


class Entries(NamedTuple):
    """A run of entries of the log, by their indexes."""

    first: int
    last: int

    def __str__(self) -> str:
        if self.first == self.last:
            return f"entry {self.last} of the log"
        return f"entries {self.first} to {self.last} of the log"


@dataclass(frozen=True)
class RescueFinding:
    text: ClassVar[str]  # a template for the fields

    def __str__(self) -> str:
        return self.text.format_map(vars(self))


class Note(RescueFinding):
    """What the result was made of."""


class Unchecked(Note):
    """A check that was not possible: such a loss would have left no sign."""


class Missing(RescueFinding):
    """What the result lacks, or may lack."""


class Uncertain(RescueFinding):
    """What the result has, but may be wrong."""


# -- notes


@dataclass(frozen=True)
class LogFault(Note):
    fault: str
    text = "corrupt log: {fault}"


@dataclass(frozen=True)
class NoLog(Note):
    path: Path
    text = "no log in {path}. If the member has a --wal-dir, repeat this with that log (for a restore: --from-wal-dir)"


@dataclass(frozen=True)
class UnusableStore(Note):
    error: str
    text = "{error}"


@dataclass(frozen=True)
class WholeDatabase(Note):
    index: int
    text = "the database is whole, up to raft index {index}"


@dataclass(frozen=True)
class KeysFrom(Note):
    name: str
    index: int
    text = "keys from {name}, up to raft index {index}"


@dataclass(frozen=True)
class Refilled(Note):
    count: int
    text = "{count} records were lost in the database, and were made again from the log"


@dataclass(frozen=True)
class UnfinishedCommit(Note):
    count: int
    text = "{count} records of a commit that a crash interrupted"


@dataclass(frozen=True)
class Replayed(Note):
    index: int
    text = "later requests from the log, up to raft index {index}"


@dataclass(frozen=True)
class FinalRevision(Note):
    revision: int
    text = "the result is at revision {revision}"


# -- checks that were not possible


@dataclass(frozen=True)
class UncheckedValues(Unchecked):
    revision: int
    text = (
        "values up to revision {revision} cannot be compared with the log, "
        "so a changed byte in one of them is not noticed"
    )


class UncheckedRecords(Unchecked):
    text = (
        "records may have been written without checksums, and the log does not prove them, so a changed byte in a "
        "deletion or a version is not noticed, nor is every lost record, nor one that was made again from a refused "
        "repeat of its request"
    )


class UncheckedBuckets(Unchecked):
    text = (
        "users, roles and leases may have been written without checksums, "
        "so a changed byte in one of them is not noticed"
    )


class UncheckedStart(Unchecked):
    text = "the log does not prove that it began without keys, so a loss of restored keys is not noticed"


@dataclass(frozen=True)
class RepairGuard(Unchecked):
    """The record of a self-repair speaks against the files."""

    reason: str
    text = "{reason}"


# -- missing


@dataclass(frozen=True)
class LostKeys(Missing):
    gap: Gap
    total: int | None  # of the records in all gaps; None if it is unknown
    text = (
        "{gap} ({total} records in all): "
        "such a key may be absent, have an older value, or be there although it was deleted"
    )

    def __str__(self) -> str:
        return self.text.format(gap=self.gap, total="an unknown number of" if self.total is None else self.total)


@dataclass(frozen=True)
class LostItems(Missing):
    """A gap in another bucket than that of the keys."""

    gap: Gap
    text = "{gap}"


class LostRestoredKeys(Missing):
    text = "the keys with which this member was restored"


@dataclass(frozen=True)
class LostEntries(Missing):
    entries: Entries
    text = "{entries}"


@dataclass(frozen=True)
class BrokenEntry(Missing):
    index: int
    error: str
    text = "entry {index} of the log, which cannot be applied: {error}"


@dataclass(frozen=True)
class UnappliedEntries(Missing):
    entries: Entries
    text = "{entries}: readable, but not applied, because the result depends on what is lost"


@dataclass(frozen=True)
class LostLeases(Missing):
    count: int
    text = "the leases of {count} keys, which stay without one"


@dataclass(frozen=True)
class LostEnd(Missing):
    index: int
    text = "what was written after raft index {index}, if anything: the log is corrupt or lost"


class LostLog(LostEnd):
    text = "what was written after raft index {index}, if anything: the log is lost"


class LostRestoredV2Keys(Missing):
    text = "the keys of the v2 API with which this member was restored, if there were any"


@dataclass(frozen=True)
class LostV2Writes(Missing):
    index: int
    text = "writes of the v2 API after raft index {index}, if there were any"


class UnappliedV2Writes(LostV2Writes):
    """Some of their requests are readable."""


# -- uncertain


@dataclass(frozen=True)
class SuspectValue(Uncertain):
    key: bytes
    revision: int
    sign: ClassVar[str]

    def __str__(self) -> str:
        return f"the value of {str(self.key)[1:]} at revision {self.revision} {self.sign}"


class ContradictedValue(SuspectValue):
    sign = "is corrupt, or its key is: no request in the log wrote it"


class ZeroedValue(SuspectValue):
    sign = "has zeros where a lost sector would leave them"


@dataclass(frozen=True)
class MoreSuspects(Uncertain):
    count: int
    text = "each of {count} more values may be corrupt"


@dataclass(frozen=True)
class DoubtfulRefill(Uncertain):
    gap: Gap
    text = "{gap}: made again from the log, but a checksum differs"


@dataclass(frozen=True)
class LostChecksums(Uncertain):
    affected: tuple[buckets.Bucket, ...]

    def __str__(self) -> str:
        names = ", ".join(buckets.NAMES[bucket].decode() for bucket in self.affected)
        return f"records whose checksums are lost were taken as they are, in the buckets: {names}"


class DoubtfulAccessControl(Uncertain):
    text = "access control: it may be off, or have older passwords and permissions"


@dataclass(frozen=True)
class UnprovenDatabase(Uncertain):
    name: str
    text = "all keys: nothing proves that the log continues {name}"


@dataclass(frozen=True)
class DifferingDatabase(Uncertain):
    name: str
    revision: int
    text = (
        "keys written from revision {revision} on: {name} differs from the log there, so the log was used. "
        "If the member has worked with corrupt records, its clients got other results"
    )


@dataclass(frozen=True)
class DivergedDatabase(Uncertain):
    name: str
    revision: int
    text = (
        "keys written from revision {revision} on: {name} differs from the log there, and was kept. "
        "Other members may have other keys"
    )


class ImportedStart(Uncertain):
    text = "keys from before the log began: its database was imported, and may be of a restore"


class CorruptAlarm(Uncertain):
    text = (
        "all keys: the alarm CORRUPT is raised, so the members had different data. "
        "The new cluster refuses requests until `etcdctl alarm disarm`"
    )


@dataclass(frozen=True)
class ForcedEntries(Uncertain):
    entries: Entries
    text = "{entries}: applied, perhaps with another result than the clients got"


@dataclass(frozen=True)
class ForcedV2Writes(Uncertain):
    index: int
    text = "requests of the v2 API after raft index {index}: applied where readable"


@dataclass(frozen=True)
class AbruptEnd(Uncertain):
    index: int
    text = (
        "what was written after raft index {index}, if anything: the log ends abruptly. "
        "If a crash or a full disk did that, nothing acknowledged is lost"
    )


@dataclass(frozen=True)
class UncommittedEntries(Uncertain):
    entries: Entries
    text = "{entries}: taken as committed, but the cluster may have dropped such requests"


class OtherQuorum(Uncertain):
    text = (
        "later writes of the cluster: the other members were a quorum without this one. "
        "If several directories are left, compare their logs with `etcdutl inspect`"
    )


@dataclass(frozen=True)
class FurtherLearner(Uncertain):
    index: int
    text = (
        "writes of the v2 API after raft index {index}: a further learner was taken as refused there. If "
        "--max-learners allowed it, their indexes are too low, and those with prevIndex have other results"
    )
