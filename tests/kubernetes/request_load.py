"""A load on the API server without retries: it shows what the API server's clients notice of a fault in etcd."""

import itertools
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from tests.kubernetes.api import Journal, wait_for

CLIENTS = 8
PAUSE_SECONDS = 0.01


def count_5xx(api):
    """Return the 5xx responses to all clients, including the controllers."""
    text = api.read_metrics()
    assert "apiserver_request_total{code=" in text, "the API server does not count its responses"
    return sum(map(int, re.findall(r'^apiserver_request_total{code="5.*} (\d+)$', text, re.MULTILINE)))


class RequestLoad:
    """Each client updates and reads an object of its own."""

    def __init__(self, api, name):
        self._api, self._name = api, name
        self._is_ending = threading.Event()
        self._responses = []  # seconds and status
        self._5xx_before = count_5xx(api)
        pool = ThreadPoolExecutor(CLIENTS)
        self._clients = [pool.submit(self._run, f"{name}-{number}") for number in range(CLIENTS)]
        wait_for(lambda: len(self._responses) >= 10 * CLIENTS, "the load")

    def close(self):
        """Return the figures."""
        self._is_ending.set()
        for client in self._clients:
            client.result()
        # The metric may lack the very last responses.
        errors = max(count_5xx(self._api) - self._5xx_before, sum(status >= 500 for _, status in self._responses))
        return {
            f"{self._name}_requests": len(self._responses),
            f"{self._name}_5xx": errors,
            f"{self._name}_longest_seconds": round(max(seconds for seconds, _ in self._responses), 2),
        }

    def _run(self, name):
        self._api.create(Journal.PATH, name)
        for number in itertools.count():
            self._send("PUT", name, {"metadata": {"name": name}, "data": {"number": str(number)}})
            self._send("GET", name)
            if self._is_ending.wait(PAUSE_SECONDS):
                return

    def _send(self, method, name, body=None):
        began = time.monotonic()
        status, text = self._api.send(method, f"{Journal.PATH}/{name}", body)
        assert status == 200 or status >= 500, f"{method} {name}: {text}"
        self._responses.append((time.monotonic() - began, status))
