"""Pings of a client: when they are sent, and what becomes of a server that does not answer them."""

import asyncio

import pytest

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.transport.grpc import keepalive
from etcdkit.transport.grpc.blocking import BlockingChannel
from etcdkit.transport.grpc.channel import Channel
from etcdkit.transport.grpc.keepalive import Keepalive, make_keepalive
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.transport.pair import Pair, Recorder
from tests.unit.transport.grpc.silent_server import SETTINGS, silent_server

# Always over when the clock is read again.
MOMENT_SECONDS = 1e-9


@pytest.fixture
def hasty(monkeypatch: pytest.MonkeyPatch) -> Keepalive:
    monkeypatch.setattr(keepalive, "PING_SECONDS_MIN", 0.0)
    return Keepalive(MOMENT_SECONDS, MOMENT_SECONDS)


def test_settings_are_those_of_etcds_client() -> None:
    assert make_keepalive(0.0, 6.0) is None
    assert (Keepalive(2.0).seconds, Keepalive(2.0).timeout_seconds) == (10.0, 20.0)
    assert (Keepalive(30.0, 6.0).seconds, Keepalive(30.0, 6.0).timeout_seconds) == (30.0, 6.0)


def check(pair: Pair, pings: Keepalive) -> int:
    """Check twice, for the first time may only notice what was read; return how many bytes were sent."""
    for _ in "12":
        pings.check(pair.client_endpoint)
    pair.client_endpoint.flush()
    return sum(map(len, pair.to_server.written))


@pytest.mark.usefixtures("http2")
def test_a_connection_is_pinged_while_calls_are_open(hasty: Keepalive) -> None:
    pair = Pair(stream=Recorder().opened)
    assert check(pair, hasty) == 0
    assert check(pair, Keepalive(MOMENT_SECONDS, MOMENT_SECONDS, without_calls=True)) > 0
    pair.exchange()
    pair.start(None, b"/s/Stream")
    pair.exchange()
    assert check(pair, hasty) > 0
    pair.exchange()
    assert check(pair, hasty) > 0 and pair.client.alive
    check(pair, hasty)
    assert not pair.client.alive


@pytest.mark.usefixtures("http2")
def test_a_server_that_complains_is_pinged_half_as_often(hasty: Keepalive) -> None:
    pair = Pair(stream=Recorder().opened, ping_interval_min=3600.0)
    pair.start(None, b"/s/Stream")
    pair.exchange()
    while pair.client.alive and not pair.client.draining:
        check(pair, hasty)
        pair.exchange()
    hasty.note_lost(pair.client)
    assert hasty.seconds == 2 * MOMENT_SECONDS
    for _ in range(100):  # as many connections
        hasty.note_lost(pair.client)
    assert hasty.seconds == 32 * MOMENT_SECONDS
    wait_until(lambda: hasty.check(pair.client_endpoint) or hasty.seconds == MOMENT_SECONDS, "the back-off has ended")


@pytest.mark.usefixtures("http2")
def test_only_an_unanswered_extra_ping_drops_the_connection():
    pair = Pair(stream=Recorder().opened)
    for is_answered in (True, True, False):
        keepalive.ping_now(pair.client_endpoint)
        if is_answered:
            pair.exchange()
        keepalive.drop_silent(pair.client_endpoint, MOMENT_SECONDS)
        assert pair.client.alive == is_answered


@pytest.mark.usefixtures("http2")
def test_calls_to_a_server_that_hangs_fail(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keepalive, "PING_SECONDS_MIN", 0.01)
    pings = Keepalive(0.01, 0.01)

    async def call(address: str) -> None:
        async with asyncio.timeout(PATIENCE_SECONDS):
            await Channel(address, keepalive=pings).unary(b"/s/Unary", b"")

    with silent_server(SETTINGS) as address:
        with BlockingChannel(address, keepalive=pings) as channel, pytest.raises(EtcdError) as blocking:
            channel.stream(b"/s/Stream").read(PATIENCE_SECONDS)
        with pytest.raises(EtcdError) as asynchronous:
            asyncio.run(call(address))
    assert blocking.value == asynchronous.value == EtcdError("transport is closing", UNAVAILABLE)
