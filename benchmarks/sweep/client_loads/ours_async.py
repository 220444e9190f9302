"""The loads for `etcdkit.AsyncClient`."""

import asyncio

from etcdkit import AsyncClient, AsyncJob, AsyncJobQueue, missing, put

from .ours_sync import JOB, NEWER, Config
from .serve import in_tasks, serve


class Loads:
    def __init__(self, address: str) -> None:
        self.client = AsyncClient(address, timeout=60)
        self.lacking = () if hasattr(AsyncJobQueue, "work") else NEWER

    async def get(self, keys: list[str]) -> int:
        return sum([len(found.value) for key in keys if (found := await self.client.get(key))])

    async def put(self, pairs: list[list[str]]) -> None:
        for key, value in pairs:
            await self.client.put(key, value)

    async def put_concurrent(self, pairs: list[list[str]]) -> None:
        await in_tasks(self.put, pairs)

    async def txn(self, pairs: list[list[str]]) -> None:
        for key, value in pairs:
            await self.client.txn().when(missing(key)).then(put(key, value)).commit()

    async def read_all(self, prefix: str) -> int:
        return sum(len(found.value) for found in (await self.client.read_all(prefix))[1])

    async def scan(self, prefix: str) -> int:
        return sum([len(found.value) async for found in self.client.scan(prefix)])

    async def watch(self, prefix: str, count: int) -> int:
        sizes = []
        async with self.client.watch(prefix=prefix, since=1) as changes:
            async for change in changes:
                sizes.append(len(change.kv.value))
                if len(sizes) == count:
                    break
        return sum(sizes)

    async def mirror(self, prefix: str) -> int:
        async with self.client.mirror(prefix) as mirror:
            return sum(len(found.value) for found in mirror.values())

    async def leases(self, prefix: str, count: int) -> int:
        for _ in range(count):
            await self.client.revoke_lease(await self.client.grant_lease(60))
        return count

    async def lock(self, prefix: str, count: int) -> int:
        for _ in range(count):
            async with self.client.lock(prefix + "lock"):
                pass
        return count

    async def semaphore(self, prefix: str, count: int) -> int:
        for _ in range(count):
            async with self.client.semaphore(prefix + "slots", 3):
                pass
        return count

    async def leader(self, prefix: str, count: int) -> int:
        election = self.client.election(prefix + "leader")
        return sum([await election.run("me", lambda leadership: asyncio.sleep(0, 1)) for _ in range(count)])

    async def update(self, prefix: str, count: int) -> int:
        for _ in range(count):
            found = await self.client.update(prefix, lambda old: str(int(old.text) + 1 if old else 1))
        return int(found.text)

    async def queue(self, prefix: str, count: int) -> int:
        queue = self.client.queue(prefix + "queue")
        for _ in range(count):
            await queue.put(JOB)
        return await self._take(prefix, count)

    async def queue_ids(self, prefix: str, count: int) -> int:
        queue = self.client.queue(prefix + "queue")
        for number in range(count):
            await queue.put(JOB, id=str(number), delay=0.001)
        return await self._take(prefix, count)

    async def _take(self, prefix: str, count: int) -> int:
        queue, total = self.client.queue(prefix + "queue"), 0
        for _ in range(count):
            async with queue.take(timeout=60) as job:
                total += job.text == JOB
        return total

    async def queue_work(self, prefix: str, count: int) -> int:
        async def handle(job: AsyncJob) -> None:
            done.put_nowait(job.text)

        queue, done = self.client.queue(prefix + "queue"), asyncio.Queue[str]()
        for _ in range(count):
            await queue.put(JOB)
        async with queue.work(handle, concurrency=4):
            return sum([await done.get() == JOB for _ in range(count)])

    async def queue_steer(self, prefix: str, count: int) -> int:
        queue, total = self.client.queue(prefix + "queue"), 0
        for number in range(count):
            await queue.put(JOB, id=str(number))
            async with queue.take(timeout=60) as job:
                await job.give_back()
            async with queue.take(timeout=60) as job:
                await job.fail("there is no such picture")
            found = await queue.get(str(number))
            async for failed in queue.failed():
                await failed.retry()
            await queue.pause()
            total += found is not None and found.state == "failed" and await queue.cancel(str(number))
            await queue.resume()
        return total

    async def queue_stats(self, name: str) -> int:
        return (await self.client.queue(name).stats()).waiting

    async def queue_jobs(self, name: str) -> int:
        return sum([1 async for _ in self.client.queue(name).jobs("waiting")])

    async def holders(self, prefix: str, count: int) -> int:
        async with self.client.lock(prefix + "lock") as lock:
            return sum([len(await lock.holders()) for _ in range(count)])

    async def schedules(self, prefix: str, count: int) -> int:
        queue = self.client.queue(prefix + "queue")
        for number in range(count):
            async with queue.schedule(str(number), JOB, every=86_400):
                pass
        return await self.client.count(prefix)

    async def settings(self, prefix: str, count: int) -> int:
        async with self.client.settings(Config, prefix) as live:
            for number in range(count):
                await self.client.put(prefix + "number", str(number + 1))
            while live.current.number < count:
                await asyncio.sleep(0.001)
            return live.current.number


if __name__ == "__main__":
    serve(Loads)
