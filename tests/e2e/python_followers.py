"""Threads that use the Python client, for tests that trouble its members."""

import threading

from etcdkit import Client
from tests.support.patience import wait_until


class FollowerThread(threading.Thread):
    """Watches a key from its first revision on, and keeps the values that it sees."""

    def __init__(self, client: Client, key: str) -> None:
        super().__init__(daemon=True)
        self._client = client
        self._key = key
        self.seen: list[str] = []
        self.start()

    def run(self) -> None:
        with self._client.watch(self._key, since=1) as events:
            for event in events:
                self.seen.append(event.kv.text)

    def wait_seen(self, values: list[str]) -> None:
        """Return when exactly these values were seen."""
        wait_until(lambda: len(self.seen) >= len(values), lambda: f"{values}, not {self.seen}")
        assert self.seen == values
