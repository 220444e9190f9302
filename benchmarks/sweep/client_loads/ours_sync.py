"""The loads for `etcdkit.Client`."""

import time
from dataclasses import dataclass
from itertools import islice

from etcdkit import Client, missing, put

from .serve import serve

# These loads need a release that has `Client.settings`.
NEWER = ("settings", "schedules", "queue_ids", "leader")


@dataclass
class Config:
    number: int = 0


class Loads:
    def __init__(self, address: str) -> None:
        self.client = Client(address, timeout=60)
        self.lacking = () if hasattr(Client, "settings") else NEWER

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
            queue.put("1")
        return self._take(prefix, count)

    def queue_ids(self, prefix: str, count: int) -> int:
        queue = self.client.queue(prefix + "queue")
        for number in range(count):
            queue.put("1", id=str(number), delay=0.001)
        return self._take(prefix, count)

    def _take(self, prefix: str, count: int) -> int:
        queue, total = self.client.queue(prefix + "queue"), 0
        for _ in range(count):
            with queue.take(timeout=60) as job:
                total += int(job.text)
        return total

    def schedules(self, prefix: str, count: int) -> int:
        queue = self.client.queue(prefix + "queue")
        for number in range(count):
            with queue.schedule(str(number), "1", every=86_400):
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
