"""Measures the dashboard's requests with many keys, and what other clients notice of them.

    python -m tests.e2e.dashboard.dashboard_speed 1000000

The keys lie below /registry/, in 200 folders. The other client puts one key after the other, without and with somebody
who opens folders, searches and looks at the cluster all the time.
"""

import http.client
import json
import sys
import tempfile
import threading
import time
from base64 import b64encode
from pathlib import Path
from typing import Any, Final

from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.request import put_request
from tests.support.harness import start_etcd
from tests.support.ours import ours_binary

FOLDERS: Final = 200
KEYS_PER_WRITE: Final = 100
MEASURED_SECONDS: Final = 15.0
REPEATED: Final = 30


class Asker:
    """Sends the page's requests over one connection."""

    def __init__(self, endpoint: str) -> None:
        self._connection = http.client.HTTPConnection(endpoint)

    def ask(self, name: str, **fields: Any) -> tuple[float, Any]:
        """Return the time in ms, and the answer."""
        for key, value in fields.items():
            if isinstance(value, bytes):
                fields[key] = b64encode(value).decode()
        started = time.perf_counter()
        self._connection.request("POST", f"/dashboard/api/{name}", json.dumps(fields), {"X-Etcd-Dashboard": "1"})
        body = self._connection.getresponse().read()
        return 1000 * (time.perf_counter() - started), json.loads(body)


def fill(endpoint: str, count: int) -> None:
    with RpcClient([endpoint], command_timeout=None) as client:
        for start in range(0, count, KEYS_PER_WRITE):
            folder = start * FOLDERS // count
            names = (b"/registry/kind-%03d/default/object-%07d" % (folder, start + at) for at in range(KEYS_PER_WRITE))
            client.kv.txn(success=[put_request(name, b"x" * 100) for name in names])


def put_for_a_while(endpoint: str) -> list[float]:
    """Return the sorted times in ms of puts, one after the other."""
    times = []
    with RpcClient([endpoint]) as client:
        until = time.monotonic() + MEASURED_SECONDS
        while time.monotonic() < until:
            started = time.perf_counter()
            client.kv.put(b"/other", b"x")
            times.append(1000 * (time.perf_counter() - started))
    return sorted(times)


def browse(endpoint: str, stop: threading.Event) -> None:
    """Do what an eager user does: a click every 0.2 s."""
    asker = Asker(endpoint)
    while not stop.is_set():
        for name, fields in (
            ("folder", {"prefix": b"/registry/"}),
            ("folder", {"prefix": b"/registry/kind-007/default/"}),
            ("search", {"text": b"4711"}),
            ("overview", {}),
        ):
            asker.ask(name, **fields)
            stop.wait(0.2)


def main(count: int) -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        with start_etcd(folder, binary=ours_binary("etcd"), flags=["--quota-backend-bytes=8000000000"]) as etcd:
            fill(etcd.endpoint, count)
            asker = Asker(etcd.endpoint)
            for title, request, fields in (
                ("the first view of the tree", "folder", {}),
                (f"a folder with {FOLDERS} folders", "folder", {"prefix": b"/registry/"}),
                ("a folder with thousands of keys", "folder", {"prefix": b"/registry/kind-007/default/"}),
                ("one step of a search", "search", {"text": b"no such key"}),
                ("one value", "key", {"key": b"/registry/kind-007/default/object-0035000"}),
                ("the cluster", "overview", {}),
            ):
                times = sorted(asker.ask(request, **fields)[0] for _ in range(REPEATED))
                print(f"| {title} | {times[REPEATED // 2]:.0f} | {times[-1]:.0f} |", flush=True)
            alone = put_for_a_while(etcd.endpoint)
            stop = threading.Event()
            user = threading.Thread(target=browse, args=(etcd.endpoint, stop))
            user.start()
            beside = put_for_a_while(etcd.endpoint)
            stop.set()
            user.join()
            for title, times in (("puts alone", alone), ("puts beside the page", beside)):
                middle, slow = times[len(times) // 2], times[len(times) * 99 // 100]
                print(f"{title}: {len(times)}, p50 {middle:.2f} ms, p99 {slow:.2f} ms")


if __name__ == "__main__":
    main(int(sys.argv[1]))
