"""Workers of a distributed job that find each other through a member that their launcher starts.

The calls are those of PyTorch's elastic launcher (etcd_server, etcd_rendezvous and etcd_store of
torch.distributed.elastic.rendezvous), which needs python-etcd and finds the member's program by the same variable.
The member's data lies in the folder given as argument.

    /job/state        what the workers have agreed on, as JSON; changed by compare-and-swap alone
                      setup -> joinable -> frozen: all are here -> final: all have confirmed
    /job/counter      the number of the last round
    /job/1/0          a worker of round 1; lives as long as its worker refreshes it

A newcomer to a final round waits until one of its workers is gone. It then deletes the state, and a new round begins.
"""

import json
import os
import socket
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

import etcd

from tests.clients.programs.telling import WAIT_SECONDS, say, wait_for

WORKERS = 3
STARTS_MAX = 3
# However slow the machine is, a worker seems dead only when it is to.
ALIVE_SECONDS = 1000
State = dict[str, Any]


class Server:
    """A member with few flags: no name, no URL for peers to call. Another program may take its port: then again."""

    def __init__(self, folder: Path) -> None:
        for attempt in range(STARTS_MAX):
            self._process = self._start(folder / str(attempt))
            wait_for(lambda: self._process.poll() is not None or self._answers())
            if self._process.poll() is None:
                return
        raise RuntimeError(f"it ends with {self._process.returncode}")

    def _start(self, folder: Path) -> subprocess.Popen[bytes]:
        with socket.create_server(("localhost", 0)) as client, socket.create_server(("localhost", 0)) as peer:
            self._port, peer_port = client.getsockname()[1], peer.getsockname()[1]
        url = f"http://localhost:{self._port}"
        command = [os.environ["TORCHELASTIC_ETCD_BINARY_PATH"], "--enable-v2", "--data-dir", str(folder)]
        command += ["--listen-client-urls", url, "--advertise-client-urls", url]
        command += ["--listen-peer-urls", f"http://localhost:{peer_port}"]
        return subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def _answers(self) -> bool:
        try:
            return bool(self.connect().version)
        except Exception:  # Of many kinds: refused, reset.
            return False

    def connect(self) -> Any:
        return etcd.Client("localhost", self._port, version_prefix="/v2", read_timeout=WAIT_SECONDS)

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait(WAIT_SECONDS)


class Worker:
    def __init__(self, client: Any) -> None:
        self._client = client
        self.key = ""

    def read(self) -> State:
        state: State = json.loads(self._client.get("/job/state").value)
        return state

    def change(self, edit: Callable[[State], object]) -> State:
        """Change the state, as often as it takes; return the new one."""
        while True:
            found = self._client.get("/job/state")
            state: State = json.loads(found.value)
            edit(state)
            with suppress(etcd.EtcdCompareFailed):
                self._client.test_and_set("/job/state", json.dumps(state), found.value, ttl=ALIVE_SECONDS)
                return state

    def _wait(self, condition: Callable[[State], bool]) -> State:
        while True:
            found = self._client.get("/job/state")
            state: State = json.loads(found.value)
            if condition(state):
                return state
            with suppress(etcd.EtcdWatchTimedOut):
                self._client.watch("/job/state", index=found.etcd_index + 1, timeout=WAIT_SECONDS)

    def join(self) -> None:
        """Return when a round is final that this worker takes part in."""
        while not self._joins():
            pass

    def _joins(self) -> bool:
        with suppress(etcd.EtcdAlreadyExist):
            self._create_round()
        try:
            state = self._wait(lambda state: state["status"] != "setup")
            if state["status"] == "joinable":
                self._take_part()
                return True
            announced = json.dumps(state | {"waiting": state["waiting"] + 1})
            self._client.test_and_set("/job/state", announced, json.dumps(state), ttl=ALIVE_SECONDS)
            self._wait_for_end(state["round"])
        except etcd.EtcdKeyNotFound, etcd.EtcdCompareFailed:  # Another worker was faster.
            pass
        return False

    def _create_round(self) -> None:
        self._client.write("/job/state", json.dumps({"status": "setup"}), prevExist=False, ttl=ALIVE_SECONDS)
        counter = self._client.get("/job/counter")
        counter.value = str(int(counter.value) + 1)
        self._client.update(counter)
        self._client.write(f"/job/{counter.value}", None, dir=True, prevExist=False)
        new = {"status": "joinable", "round": counter.value, "workers": 0, "confirmed": [], "waiting": 0}
        self.change(lambda state: state.update(new))

    def _take_part(self) -> None:
        def enter(state: State) -> None:
            self.key = f"/job/{state['round']}/{state['workers']}"
            state["workers"] += 1
            state["status"] = "frozen" if state["workers"] == WORKERS else "joinable"

        def confirm(state: State) -> None:
            state["confirmed"] = sorted([*state["confirmed"], self.key])
            state["status"] = "final" if len(state["confirmed"]) == WORKERS else "frozen"

        self.change(enter)
        self._wait(lambda state: state["status"] == "frozen")
        self._client.set(self.key, None, ttl=ALIVE_SECONDS)
        self.change(confirm)
        self.refresh(ALIVE_SECONDS)
        self._wait(lambda state: state["status"] == "final")

    def refresh(self, ttl_seconds: int) -> None:
        self._client.refresh(self.key, ttl=ttl_seconds)

    def _wait_for_end(self, round_name: str) -> None:
        while True:
            found = self._client.get("/job/state")
            state = json.loads(found.value)
            if state.get("round") != round_name:
                return  # another worker has begun the next round already
            alive = [worker.key for worker in self._client.get(f"/job/{state['round']}").children]
            if not set(state["confirmed"]) <= set(alive):
                self._client.delete("/job/state", prevValue=found.value)
                return
            with suppress(etcd.EtcdWatchTimedOut):
                self._client.watch("/job", index=found.etcd_index + 1, recursive=True, timeout=WAIT_SECONDS)


class Store:
    """What workers of a round tell each other."""

    def __init__(self, client: Any) -> None:
        self._client = client

    def add(self, name: str, number: int) -> None:
        with suppress(etcd.EtcdAlreadyExist):
            self._client.write(f"/store/{name}", str(number), prevExist=False)
            return
        while True:
            found = self._client.get(f"/store/{name}")
            with suppress(etcd.EtcdCompareFailed):
                self._client.test_and_set(found.key, str(int(found.value) + number), found.value)
                return

    def wait(self, name: str) -> str:
        while True:
            found = self._client.get("/store/")
            values = {node.key: node.value for node in found.children}
            if f"/store/{name}" in values:
                return str(values[f"/store/{name}"])
            self._client.watch("/store/", index=found.etcd_index + 1, recursive=True, timeout=WAIT_SECONDS)


def meet(server: Server, pool: ThreadPoolExecutor) -> None:
    workers = [Worker(server.connect()) for _ in range(WORKERS)]
    list(pool.map(Worker.join, workers))
    say("first round", workers[0].read(), sorted(worker.key for worker in workers))
    newcomer = Worker(server.connect())
    existing_cluster = pool.submit(newcomer.join)
    wait_for(lambda: workers[0].read()["waiting"] == 1)
    workers.pop().refresh(1)
    list(pool.map(Worker.join, workers))
    existing_cluster.result()
    workers.append(newcomer)
    say("second round", newcomer.read(), sorted(worker.key for worker in workers))
    say("closed", newcomer.change(lambda state: state.update(status="closed")))


def tell_each_other(server: Server, pool: ThreadPoolExecutor) -> None:
    stores = [Store(server.connect()) for _ in range(WORKERS)]
    list(pool.map(lambda store: store.add("sum", 5), stores))
    waiting = pool.submit(stores[0].wait, "address")
    stores[1].add("address", 4711)
    say("store", stores[0].wait("sum"), waiting.result())


def main() -> None:
    server = Server(Path(sys.argv[1]))
    try:
        client = server.connect()
        client.write("/job", None, dir=True, prevExist=False, ttl=ALIVE_SECONDS)
        client.refresh("/job", ttl=2 * ALIVE_SECONDS)
        client.write("/job/counter", "0", prevExist=False)
        with ThreadPoolExecutor() as pool:
            meet(server, pool)
            tell_each_other(server, pool)
    finally:
        server.stop()


if __name__ == "__main__":
    main()
