"""The loads for `etcdkit.Client`."""

import time
from dataclasses import dataclass
from itertools import islice
from queue import SimpleQueue

from etcdkit import Client, JobQueue, missing, put

from .serve import serve

# These loads need a release that has `JobQueue.work`.
NEWER = ("queue_work", "queue_steer", "queue_stats", "queue_jobs", "holders")
JOB = '{"task":"resize","picture":"uploads/2026/cat.png","widths":[320,1280],"count":1}'


@dataclass
class Config:
    number: int = 0


class Loads:
    def __init__(self, address: str) -> None:
        self.client = Client(address, timeout=60)
        self.lacking = () if hasattr(JobQueue, "work") else NEWER

    def get(self, keys: list[str]) -> int:
        return sum(len(found.value) for key in keys if (found := self.client.get(key)))

    def put(self, pairs: list[list[str]]) -> None:
        for key, value in pairs:
            self.client.put(key, value)

    def txn(self, pairs: list[list[str]]) -> None:
        for key, value in pairs:
            self.client.txn().when(missing(key)).then(put(key, value)).commit()

    def read_all(self, prefix: str) -> int:
        return sum(len(found.value) for found in self.client.read_all(prefix)[1])

    def scan(self, prefix: str) -> int:
        return sum(len(found.value) for found in self.client.scan(prefix))

    def watch(self, prefix: str, count: int) -> int:
        with self.client.watch(prefix=prefix, since=1) as changes:
            return sum(len(change.kv.value) for change in islice(changes, count))

    def mirror(self, prefix: str) -> int:
        with self.client.mirror(prefix) as mirror:
            return sum(len(found.value) for found in mirror.values())

    def leases(self, prefix: str, count: int) -> int:
        for _ in range(count):
            self.client.revoke_lease(self.client.grant_lease(60))
        return count

    def lock(self, prefix: str, count: int) -> int:
        for _ in range(count):
            with self.client.lock(prefix + "lock"):
                pass
        return count

    def semaphore(self, prefix: str, count: int) -> int:
        for _ in range(count):
            with self.client.semaphore(prefix + "slots", 3):
                pass
        return count

    def leader(self, prefix: str, count: int) -> int:
        election = self.client.election(prefix + "leader")
        return sum(election.run("me", lambda leadership: 1) for _ in range(count))

    def update(self, prefix: str, count: int) -> int:
        for _ in range(count):
            found = self.client.update(prefix, lambda old: str(int(old.text) + 1 if old else 1))
        return int(found.text)

    def queue(self, prefix: str, count: int) -> int:
        queue = self.client.queue(prefix + "queue")
        for _ in range(count):
            queue.put(JOB)
        return self._take(prefix, count)

    def queue_ids(self, prefix: str, count: int) -> int:
        queue = self.client.queue(prefix + "queue")
        for number in range(count):
            queue.put(JOB, id=str(number), delay=0.001)
        return self._take(prefix, count)

    def _take(self, prefix: str, count: int) -> int:
        queue, total = self.client.queue(prefix + "queue"), 0
        for _ in range(count):
            with queue.take(timeout=60) as job:
                total += job.text == JOB
        return total

    def queue_work(self, prefix: str, count: int) -> int:
        queue, done = self.client.queue(prefix + "queue"), SimpleQueue[str]()
        for _ in range(count):
            queue.put(JOB)
        with queue.work(lambda job: done.put(job.text), concurrency=4):
            return sum(done.get(timeout=60) == JOB for _ in range(count))

    def queue_steer(self, prefix: str, count: int) -> int:
        """A job is given back, fails, is looked up and retried, and is cancelled in a pause."""
        queue, total = self.client.queue(prefix + "queue"), 0
        for number in range(count):
            queue.put(JOB, id=str(number))
            with queue.take(timeout=60) as job:
                job.give_back()
            with queue.take(timeout=60) as job:
                job.fail("there is no such picture")
            found = queue.get(str(number))
            for failed in queue.failed():
                failed.retry()
            queue.pause()
            total += found is not None and found.state == "failed" and queue.cancel(str(number))
            queue.resume()
        return total

    def queue_stats(self, name: str) -> int:
        return self.client.queue(name).stats().waiting

    def queue_jobs(self, name: str) -> int:
        return sum(1 for _ in self.client.queue(name).jobs("waiting"))

    def holders(self, prefix: str, count: int) -> int:
        with self.client.lock(prefix + "lock") as lock:
            return sum(len(lock.holders()) for _ in range(count))

    def schedules(self, prefix: str, count: int) -> int:
        queue = self.client.queue(prefix + "queue")
        for number in range(count):
            with queue.schedule(str(number), JOB, every=86_400):
                pass
        return self.client.count(prefix)

    def settings(self, prefix: str, count: int) -> int:
        with self.client.settings(Config, prefix) as live:
            for number in range(count):
                self.client.put(prefix + "number", str(number + 1))
            while live.current.number < count:
                time.sleep(0.001)
            return live.current.number


if __name__ == "__main__":
    serve(Loads)
