"""Waiting for a job of the backend, which needs polls; its failure ends the wait."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from etcdkit.server.snapshot.backend_jobs import wait_job
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.jobs.runner import JobError
from tests.support.event_loop import run


@pytest.fixture
def backend(tmp_path: Path) -> Iterator[Backend]:
    opened = Backend.open(tmp_path / "member")
    yield opened
    opened.close()


def test_the_waiting_moves_the_job_on(backend: Backend) -> None:
    """There is no raft loop that polls."""

    async def scenario() -> None:
        version = backend.version
        await wait_job(backend, backend.start_defragment().poll)
        assert backend.version is not version

    run(scenario())


def test_what_the_job_raises_ends_the_waiting(backend: Backend) -> None:
    async def scenario() -> None:
        job = backend.start_defragment()
        job.cancel()
        with pytest.raises(JobError, match="cancelled"):
            await wait_job(backend, job.poll)

    run(scenario())


def test_what_is_done_is_not_waited_for(backend: Backend) -> None:
    async def scenario() -> None:
        asked = 0

        def is_done() -> bool:
            nonlocal asked
            asked += 1
            return True

        await wait_job(backend, is_done)
        assert asked == 1

    run(scenario())
