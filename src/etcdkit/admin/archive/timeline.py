"""What the archives of a history know of times.

Revisions of etcd carry no time. An incremental archive has records of the archiver's reads; the name of a full one
tells that its revision was reached at some time before. Between two records, nothing says when a revision was written.
"""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from etcdkit.admin.archive.folder import Archive, read_bucket
from etcdkit.admin.archive.history import NotArchived, Record, find_record
from etcdkit.admin.archive.verify import TIMES_BUCKET

# The longest time between two records of an archiver that follows its cluster.
RECORD_INTERVAL_MS: Final = 10_000


def read_records(archives: Sequence[Archive]) -> list[Record]:
    """Return the records of full archives' names, and those of reads. Raise StorageError."""
    named = [Record(archive.revision, archive.time_ms) for archive in archives if archive.is_full]
    return [*named, *(record for archive in archives if not archive.is_full for record in read_noted(archive))]


def read_noted(archive: Archive) -> list[Record]:
    """Return the records in an incremental archive, the oldest first. Raise StorageError."""
    return [
        Record(int.from_bytes(revision, "big"), int.from_bytes(time_ms, "big"), is_read=True)
        for time_ms, revision in read_bucket(archive.path, TIMES_BUCKET)
    ]


def check_is_covered(records: Sequence[Record], chosen: Record, time_ms: int) -> None:
    """Raise NotArchived if a time lies in a gap between the archiver's records, or if its clock has shown it twice.

    Full archives alone have no such records: there, a time chooses one of them.
    """
    reads = [record for record in records if record.is_read]
    if not reads:
        return
    reached = find_record(reads, time_ms) or Record(0, 0)
    lower = [record for record in reads if record.time_ms > time_ms and record.revision < reached.revision]
    if lower:
        raise NotArchived(
            f"{format_time(time_ms)} can mean two states, because the clock or the cluster went back: "
            f"{_describe(reached)}, but {_describe(max(lower))}. Choose with --revision"
        )
    later = (record for record in records if record.time_ms >= time_ms and record.revision >= chosen.revision)
    following = min(later, default=chosen)
    if following.revision > chosen.revision and time_ms - chosen.time_ms > RECORD_INTERVAL_MS:
        raise NotArchived(
            f"the archives do not cover {format_time(time_ms)}: {_describe(chosen)}, and then nothing until "
            f"{_describe(following)}. For the state before this gap, use --revision {chosen.revision}"
        )


def _describe(record: Record) -> str:
    return f"revision {record.revision} was recorded at {format_time(record.time_ms)}"


def describe_doubt(records: Sequence[Record], chosen: Record, time_ms: int) -> str:
    """Return which writes up to a time may be missing in the chosen revision; empty if it was still current then."""
    later = [record for record in records if record.time_ms >= time_ms]
    if any(record.is_read and record.revision == chosen.revision for record in later):
        return ""
    begin, asked = format_time(chosen.time_ms), format_time(time_ms)
    following = min((record for record in later if record.revision > chosen.revision), default=None)
    if following is None:
        return f"nothing shows that revision {chosen.revision} was still the newest at {asked}"
    return (
        f"revisions {chosen.revision + 1} to {following.revision} are left out. They were written between about "
        f"{begin} and {format_time(following.time_ms)}, so some may be from before {asked}"
    )


def format_time(time_ms: int) -> str:
    return datetime.fromtimestamp(time_ms / 1000, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
