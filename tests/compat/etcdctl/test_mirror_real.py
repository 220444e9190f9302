"""`etcdctl make-mirror` of the real etcdctl and of ours copy the same keys at the same time, to two prefixes.

Both have to write the same transactions in the same order, also after source and destination were started again.
"""

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import groupby
from pathlib import Path
from typing import Final

import pytest

from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.request import delete_request, put_request, watch_request
from etcdkit.pb import kv_pb2
from tests.support.command_lines.comparing import OURS, real
from tests.support.harness import EtcdProcess, clean_environment, free_port, start_etcd
from tests.support.patience import PATIENCE_SECONDS
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

PREFIXES: Final = (b"real/", b"ours/")
# A member alone elects itself sooner.
FLAGS: Final = ("--heartbeat-interval=10", "--election-timeout=100")


class Server:
    """A real member that can be started again."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        self._folder = folder
        self._ports = free_port(), free_port()
        self.running = self._start()

    def restart(self) -> None:
        self.running.stop()
        self.running = self._start()

    def __enter__(self) -> Server:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.running.stop()

    def _start(self) -> EtcdProcess:
        return start_etcd(
            self._folder,
            binary=reference_binary("etcd"),
            client_port=self._ports[0],
            peer_port=self._ports[1],
            flags=FLAGS,
        )


@contextmanager
def mirror(command: Sequence[str], source: Server, destination: Server, prefix: bytes) -> Iterator[None]:
    words = ["make-mirror", "--prefix=a/", f"--dest-prefix={prefix.decode()}", destination.running.endpoint]
    with subprocess.Popen(
        [*command, f"--endpoints={source.running.endpoint}", *words], env=clean_environment()
    ) as process:
        try:
            yield
            assert process.poll() is None
        finally:
            process.kill()


def wait_copied(client: RpcClient, key: bytes) -> None:
    """Return when both mirrors have written this key."""
    for prefix in PREFIXES:
        with client.watch(watch_request(prefix + key, start_revision=1)) as watch:
            assert watch.read(PATIENCE_SECONDS)


def history(client: RpcClient, prefix: bytes) -> list[list[tuple[int, bytes, bytes]]]:
    """Return the changes below the prefix, by revision, up to that of the key `end`."""
    events: list[kv_pb2.Event] = []
    with client.watch(watch_request(prefix, prefix=True, start_revision=1)) as watch:
        while not events or events[-1].kv.key != prefix + b"end":
            response = watch.read(PATIENCE_SECONDS)
            assert response is not None
            events += response.events
    return [
        [(event.type, event.kv.key.removeprefix(prefix), event.kv.value) for event in revision]
        for _, revision in groupby(events, key=lambda event: event.kv.mod_revision)
    ]


def test_the_same_transactions_arrive_in_the_same_order(tmp_path: Path) -> None:
    with (
        Server(tmp_path / "source") as source,
        Server(tmp_path / "destination") as destination,
        patient_client([source.running.endpoint]) as near,
        patient_client([destination.running.endpoint]) as far,
    ):
        for key in (b"a/2", b"a/1", b"b/1"):
            near.kv.put(key, b"first")
        with mirror(real(), source, destination, PREFIXES[0]), mirror(OURS, source, destination, PREFIXES[1]):
            wait_copied(far, b"2")
            near.kv.txn(success=[put_request(b"a/3", b"x"), delete_request(b"a/1"), put_request(b"b/2", b"x")])
            near.kv.put(b"a/2", b"second")
            wait_copied(far, b"3")
            source.restart()
            # Several revisions come at once when the watches are there again.
            near.kv.put(b"a/2", b"after a restart of the source")
            near.kv.put(b"a/2", b"and again")
            near.kv.put(b"a/4")
            # A write whose response is lost with the destination would end a mirror. A watch can see a write before
            # that response is sent, so wait for a later write, too.
            wait_copied(far, b"4")
            far.kv.put(b"later")
            destination.restart()
            near.kv.delete(b"a/", prefix=True)
            near.kv.put(b"a/end")
            wait_copied(far, b"end")
        expected, actual = (history(far, prefix) for prefix in PREFIXES)

    assert expected == actual
    assert [len(revision) for revision in actual] == [1, 1, 2, 1, 1, 1, 1, 3, 1]
