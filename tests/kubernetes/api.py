"""A client of the API server, and a journal: objects that are written and watched all the time."""

import base64
import http.client
import json
import ssl
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from urllib.parse import urlencode

import yaml

from tests.kubernetes.kubeadm import NODES
from tests.support.patience import PATIENCE_SECONDS, wait_until

LOST_CONNECTION = (OSError, http.client.HTTPException)

# Lost connections and failed commands count as false.
wait_for = partial(wait_until, ignoring=LOST_CONNECTION, pause_seconds=0.5)


class Api:
    """The API server, as its administrator sees it. Each thread has a connection of its own."""

    def __init__(self, folder):
        user = yaml.safe_load((folder / "super-admin.conf").read_text())["users"][0]["user"]
        identity = folder / "admin.pem"
        identity.write_bytes(b"".join(base64.b64decode(user[f"client-{part}-data"]) for part in ("certificate", "key")))
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._tls.load_verify_locations(folder / "pki/ca.crt")
        self._tls.load_cert_chain(identity)
        self._threads = threading.local()
        self.retries = Counter()

    def connect(self):
        return http.client.HTTPSConnection(NODES[0].address, 6443, context=self._tls, timeout=PATIENCE_SECONDS)

    def send(self, method, path, body=None):
        """Return status and text of one attempt."""
        if not hasattr(self._threads, "connection"):
            self._threads.connection = self.connect()
        connection = self._threads.connection
        try:
            connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            return response.status, response.read().decode()
        except LOST_CONNECTION:
            connection.close()
            raise

    def ask(self, method, path, body=None):
        """Return the answer, and try again while the server fails, as Kubernetes' own clients do."""
        failures = []

        def attempt():
            try:
                status, text = self.send(method, path, body)
            except LOST_CONNECTION as error:
                status, text = 599, repr(error)
            if status == 429 or status >= 500:
                failures.append(text)
                self.retries[status] += 1
                raise ConnectionError(text)
            return status, text

        status, text = wait_for(attempt, f"{method} {path}")
        if status == 409 and failures and method == "POST":  # an attempt without an answer has created it
            return self.ask("GET", f"{path}/{body['metadata']['name']}")
        assert status < 300, f"{method} {path}: {text}"
        return json.loads(text)

    def read_metrics(self):
        status, text = wait_for(lambda: self.send("GET", "/metrics"))  # the server closes idle connections
        assert status == 200, text
        return text

    def create(self, path, name, *, label="load", **content):
        return self.ask("POST", path, {"metadata": {"name": name, "labels": {"test": label}}, **content})

    def list(self, path, **selectors):
        items, following = [], ""
        while following is not None:
            page = self.ask("GET", f"{path}?{urlencode({**selectors, 'limit': 250, 'continue': following})}")
            items += page["items"]
            following = page["metadata"].get("continue") or None
        return items


class Journal:
    """Creates numbered objects. Each must be in the next list, and come once and in order in a watch."""

    PATH = "/api/v1/namespaces/default/configmaps"
    PAUSE_SECONDS = 0.1

    def __init__(self, api):
        self._api = api
        self._is_ending = threading.Event()
        self.is_paused = False
        self.written, self._seen = [], []
        self.longest_seconds = 0.0
        self._version = api.ask("GET", self.PATH)["metadata"]["resourceVersion"]
        pool = ThreadPoolExecutor(2)
        self._writer, self._watcher = pool.submit(self._write), pool.submit(self._watch)

    def check(self):
        """Wait until more objects have been written and seen."""
        wanted = len(self.written) + 5
        wait_for(lambda: self._writer.done() or self._watcher.done() or len(self._seen) >= wanted, "the journal")
        for thread in (self._writer, self._watcher):
            if thread.done():
                thread.result()

    def close(self):
        self.check()
        self._is_ending.set()
        self._writer.result()
        wait_for(lambda: len(self._seen) >= len(self.written), "the last events")
        assert self._seen == [each["metadata"]["uid"] for each in self.written], "the watch differs from the writes"

    def _write(self):
        while not self._is_ending.wait(self.PAUSE_SECONDS):
            if self.is_paused:
                continue
            name, began = f"journal-{len(self.written)}", time.monotonic()
            self.written.append(self._api.create(self.PATH, name, label="journal", data={"name": name}))
            self.longest_seconds = max(self.longest_seconds, time.monotonic() - began)
            assert self._api.list(self.PATH, fieldSelector=f"metadata.name={name}"), f"a list lacks {name}"

    def _watch(self):
        while not self._is_ending.is_set():
            connection = self._api.connect()
            try:
                query = urlencode({"watch": 1, "labelSelector": "test=journal", "resourceVersion": self._version})
                connection.request("GET", f"{self.PATH}?{query}")
                response = connection.getresponse()
                for line in response if response.status == 200 else ():
                    event = json.loads(line)
                    assert event["type"] == "ADDED", f"the watch got {event}"
                    self._version = event["object"]["metadata"]["resourceVersion"]
                    self._seen.append(event["object"]["metadata"]["uid"])
            except LOST_CONNECTION:
                pass
            finally:
                connection.close()
            time.sleep(self.PAUSE_SECONDS)
