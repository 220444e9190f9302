"""The rules of `http2/conduct.py`, through the sessions that report to it."""

import pytest

from etcdkit.transport.http2.conduct import Conduct
from tests.support.transport import wire
from tests.support.transport.pair import Pair

PING = wire.frame(wire.PING, 0, 0, bytes(8))


def echo(call):
    call.respond(call.message)


def test_regular_calls_and_a_ping_after_each_response_report_nothing(monkeypatch):
    """This is what Go's client sends. The binding must serve it without the cost of Python code."""
    pair, reports = Pair(unary=echo), []
    for name in ("count_glitch", "count_reset", "count_ping"):
        monkeypatch.setattr(Conduct, name, lambda *args, name=name, **kwargs: reports.append(name))

    for _ in range(20):
        assert pair.unary(b"x").message == b"x"
        pair.server.data_received(wire.frame(wire.WINDOW_UPDATE, 0, 0, (6).to_bytes(4)) + PING)
    assert reports == []

    pair.server.data_received(PING)
    assert reports == ["count_ping"]


def test_a_response_clears_the_strikes_of_pings():
    pair = Pair(unary=echo)
    for _ in range(3):
        pair.unary(b"x")
        pair.server.data_received(PING * 3)  # a free one, and two strikes
        assert pair.server.alive

    pair.server.data_received(PING)

    assert not pair.server.alive and pair.server.last_error == "too many pings"


def test_an_interval_of_zero_allows_all_pings():
    pair = Pair(ping_interval_min=0)

    pair.server.data_received(PING * 20)

    assert pair.server.alive


@pytest.mark.needs("binding")
@pytest.mark.parametrize(("frames", "is_flood"), [(100, False), (1000, True)])
def test_the_binding_leaves_a_server_that_floods_it(monkeypatch, frames, is_flood):
    monkeypatch.setenv("ETCDKIT_HTTP2", "nghttp2")
    pair = Pair()

    pair.client.data_received(wire.frame(0xEE, 0, 0) * frames)

    assert pair.to_server.closed == is_flood
    assert pair.client.last_error == ("too many protocol offences" if is_flood else None)
