"""Background jobs of the backend, such as export and defragmentation: Backend.poll runs them step by step.

While a job needs the store on disk to stay unchanged, it holds commits back. Writes continue into the live buffer,
until the backend reports that it is congested. So a hold must be short (see child_job.py). Only the installation of a
snapshot holds commits throughout: no entry is applied meanwhile.

A failed job raises its error in its poll(). It does not poison the backend, unless the switch of store versions fails.
"""

from collections.abc import Iterator
from typing import Protocol

from etcdkit.storage.backend.store_version import StoreVersion


class JobError(Exception):
    """A background job failed. The store is unchanged."""


class Job(Protocol):
    """A background job, as the backend sees it."""

    def step(self, now: float) -> None:
        """Continue without blocking. The job keeps its own errors; a StorageError poisons the backend."""

    def is_over(self) -> bool:
        """Return whether the job has ended, by success or failure."""

    def needs_poll(self) -> bool:
        """Return whether the next step can run at once."""

    def cancel(self) -> None:
        """Stop now and clean up."""


class Host(Protocol):
    """The backend, as a job sees it."""

    def hold_commits(self, job: Job) -> bool:
        """Prevent new commits; return False if another job already does."""

    def may_hold(self, job: Job) -> bool:
        """Return whether `hold_commits` would succeed now."""

    def commit_held(self, job: Job) -> bool:
        """Start to commit the whole buffer; return False if that is not possible now (commit in flight, open entry)."""

    def is_committing(self) -> bool:
        """Return whether a commit is in flight."""

    def is_congested(self) -> bool:
        """Return whether apply has to pause."""

    def release_commits(self, job: Job) -> None:
        """Allow commits again."""

    @property
    def version(self) -> StoreVersion:
        """The current store version."""

    @property
    def consistent_index(self) -> int:
        """Index of the last entry that was ended."""

    @property
    def term(self) -> int:
        """Term of that entry."""


class Jobs:
    """The jobs of one backend, and which of them holds commits back."""

    def __init__(self) -> None:
        self.holder: Job | None = None
        self._jobs: list[Job] = []

    def __bool__(self) -> bool:
        return bool(self._jobs)

    def __iter__(self) -> Iterator[Job]:
        return iter(self._jobs)

    def add(self, job: Job) -> None:
        """Add a new job."""
        self._jobs.append(job)

    def step(self, now: float) -> bool:
        """Run one step of every job; return whether a job has ended."""
        for job in self._jobs:
            if not job.is_over():  # it may have been cancelled between two polls
                job.step(now)
        going_on = [job for job in self._jobs if not job.is_over()]
        has_ended = len(going_on) < len(self._jobs)
        self._jobs = going_on
        return has_ended

    def may_hold(self, job: Job) -> bool:
        """Return whether no other job holds commits back."""
        return self.holder is None or self.holder is job

    def hold(self, job: Job) -> bool:
        """Prevent new commits; return False if another job already does."""
        if self.holder is None:
            self.holder = job
        return self.holder is job

    def release(self, job: Job) -> None:
        """Allow commits again, if this job held them back."""
        if self.holder is job:
            self.holder = None

    def need_poll(self) -> bool:
        """Return whether a job can run its next step at once."""
        return bool(self._jobs) and any(job.needs_poll() for job in self._jobs)

    def cancel(self) -> None:
        """Cancel all jobs."""
        for job in self._jobs:
            job.cancel()
        self._jobs = []
