"""What a queue tells about itself and about its jobs."""

from datetime import UTC, datetime, timedelta
from typing import Final, Literal, NamedTuple, get_args

from etcdkit.base.display.reprs import describe
from etcdkit.client.queues.format import DELAYED, FAILED, JOBS, Header, name_of, number_of, ready_at

JobState = Literal["waiting", "delayed", "running", "failed"]
STATES: Final[tuple[JobState, ...]] = get_args(JobState)


class QueueStats(NamedTuple):
    """The number of jobs in each state, at one revision. A delayed job counts as waiting once it is due.

    `oldest_age`: how long the first waiting job has been free to take. None if no job waits, or if etcdkit 2.0 or
    earlier has put that job.
    """

    waiting: int
    delayed: int
    running: int
    failed: int
    oldest_age: timedelta | None
    is_paused: bool


class JobInfo:
    """A job as it was when it was read. All times are in UTC.

    `value`, `text`, `id`, `due` and `schedule` are those of the job. Its `name` is unique in the queue, and changes
    when the job is delayed, fails or is retried. `ready_at` is when it was or will be free to take, if that is known.

    `attempts` counts those that have begun, and `error` describes the last one that has raised. A failed job also has
    `failed_at`, and a `traceback` of at most 8 KB. `worker` is the `HOST:PID` that runs the job, or in which it failed.
    """

    def __init__(self, state: JobState, key: bytes, header: Header, value: bytes) -> None:
        self._key = key  # with its namespace
        self._header = header
        self.state = state
        self.name = name_of(key).decode()
        self.value = value
        self.id = header.id
        self.due = to_datetime(header.due)
        self.schedule = header.schedule
        self.attempts = header.attempts
        self.error = header.error
        self.traceback = header.traceback
        self.worker = header.worker
        self.failed_at = to_datetime(number_of(key)) if state == "failed" else None
        self.ready_at = None if state == "failed" else to_datetime(ready_at(folder_of(key), name_of(key)))

    def __repr__(self) -> str:
        return describe(self, key=self._key, state=self.state, id=self.id, attempts=self.attempts)

    @property
    def text(self) -> str:
        """The value as text. Raise UnicodeDecodeError if it is none."""
        return self.value.decode()


def folder_of(job: bytes) -> bytes:
    return job.split(b"/")[-2] + b"/"


def state_of(folder: bytes, name: bytes, claim_lease: int | None, now: int) -> JobState | None:
    """Return the state of a job's key; None for the key in which a large failed job keeps its value."""
    assert folder in (JOBS, DELAYED, FAILED)
    if folder == FAILED:
        return "failed"
    if claim_lease is not None:
        return "running" if claim_lease else None
    return "delayed" if folder == DELAYED and number_of(name) > now else "waiting"


def to_datetime(microseconds: int | None) -> datetime | None:
    """None also for a time beyond the calendar, which only another program can have written."""
    try:
        return None if microseconds is None else datetime.fromtimestamp(0, UTC) + timedelta(microseconds=microseconds)
    except OverflowError:
        return None
