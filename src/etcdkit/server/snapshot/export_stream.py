"""Reads an export of the store while its child process writes it: a snapshot for a client or for a follower."""

import asyncio
from collections.abc import Callable

from etcdkit.server.snapshot.backend_jobs import wait_job
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.storage.backend.jobs.child_job import ChildJob
from etcdkit.storage.backend.jobs.runner import JobError


class ExportStream:
    """A database file of `size` bytes, and then its SHA-256. Call `wait_begun` first, and `close` in any case."""

    def __init__(
        self, backend: ServerBackend, on_decided: Callable[[], None] | None = None, is_native: bool = False
    ) -> None:
        """`is_native` asks for the store's own format instead of bbolt. Raise OSError."""
        self._backend = backend
        self.is_native = is_native
        self.job = backend.start_export(on_decided, self.is_native)
        self.size = 0

    @property
    def work_signs(self) -> int:
        """A number that grows while the export advances, also before its first byte."""
        return self.job.work_signs if isinstance(self.job, ChildJob) else 0

    async def wait_begun(self) -> None:
        """Wait until `size` and `is_native` are known. Raise JobError."""
        await wait_job(self._backend, self.job.poll)
        self.size, self.is_native = self.job.size, self.job.is_native

    async def read(self, size: int) -> bytes:
        """Return the next `size` bytes. Raise OSError. A StreamReader would copy them three more times."""
        stream, parts = self.job.stream, []
        while size:
            try:
                part = stream.recv(size)
            except BlockingIOError:
                part = await asyncio.get_running_loop().sock_recv(stream, size)
            if not part:
                raise OSError(await self._wait_failure())
            parts.append(part)
            size -= len(part)
        return b"".join(parts)

    def close(self) -> None:
        self.job.close()

    async def _wait_failure(self) -> str:
        try:
            await wait_job(self._backend, self.job.poll_end)
        except JobError as error:
            return str(error)
        return "export: the child ended early"
