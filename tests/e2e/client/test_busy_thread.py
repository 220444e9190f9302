"""The blocking client reads what has arrived, even if a short timeout passes while its thread waits for the CPU."""

import time
from contextlib import suppress

import pytest

from etcdkit.client.rpc.pool import IDLE_SECONDS
from etcdkit.client.rpc.request import watch_request
from etcdkit.testing import EtcdServer
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.support.patience import wait_until
from tests.support.patient_client import patient_client

pytestmark = pytest.mark.slow(order=5)

DELAY_SECONDS = 0.01


@pytest.fixture(autouse=True)
def delay_each_read(monkeypatch):
    wait_input = BlockingChannel.wait_input

    def wait_late(*arguments, **options):
        time.sleep(DELAY_SECONDS)
        wait_input(*arguments, **options)

    monkeypatch.setattr(BlockingChannel, "wait_input", wait_late)


@pytest.fixture(scope="module")
def server():
    with EtcdServer() as server:
        yield server


def test_the_first_write_after_a_restart_succeeds(server):
    with patient_client([server.endpoint]) as client:
        before = client.kv.put(b"key", b"before").header.revision
        server.kill()
        server.member.start()
        time.sleep(IDLE_SECONDS)
        assert client.kv.put(b"key", b"after").header.revision == before + 1


def test_a_polled_watch_gets_its_event(server):
    with (
        patient_client([server.endpoint]) as reader,
        patient_client([server.endpoint]) as writer,
        reader.watch(watch_request(b"polled")) as watch,
    ):
        values = []

        def poll():
            with suppress(TimeoutError):
                values.extend(event.kv.value for event in watch.read(DELAY_SECONDS / 2).events)
            return values

        assert poll() == []
        writer.kv.put(b"polled", b"value")
        wait_until(poll)
        assert values == [b"value"]
