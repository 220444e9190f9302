"""Both HTTP/2 implementations of the client, against a server that stops or sends what it should not."""

import gzip
import logging
import random
import struct

import pytest

from etcdkit.base.errors import INTERNAL, RESOURCE_EXHAUSTED, UNAVAILABLE, EtcdError
from etcdkit.transport.grpc.client_call import never_processed, unary_result
from etcdkit.transport.http2 import client, outcome
from etcdkit.transport.http2.choice import BINDING, find_binding_fault
from etcdkit.transport.http2.pure.session import PureSession
from tests.support.transport import wire
from tests.support.transport.pair import Pair, Recorder

HEAD = wire.headers(1, wire.field(b":status", b"200"))
TRAILERS = wire.headers(1, wire.field(b"grpc-status", b"0"), end=True)
REFUSED = wire.frame(wire.RST_STREAM, 0, 1, struct.pack(">I", 7))


def body(data):
    return wire.data(1, data, end=False)


def goaway(last_stream_id):
    return wire.frame(wire.GOAWAY, 0, 0, struct.pack(">II", last_stream_id, 0))


def call_answered_with(*pieces):
    """Return a unary call after the server has sent these bytes, and has closed the connection."""
    pair, handler = Pair(client_limits={"message_bytes_max": 100}), Recorder()
    call = pair.start(b"x", handler=handler)
    pair.client_endpoint.flush()
    for piece in pieces:
        pair.client.data_received(piece)
    pair.client.connection_lost(None)
    assert handler.told == [f"close {call.error}"]
    return call


def test_the_variable_selects_the_implementation(monkeypatch):
    monkeypatch.setenv(client.VARIABLE, "h2")
    assert isinstance(Pair().client, PureSession)
    monkeypatch.delenv(client.VARIABLE)
    assert isinstance(Pair().client, PureSession) == bool(find_binding_fault())
    monkeypatch.setenv(client.VARIABLE, "h3")
    with pytest.raises(ValueError, match="ETCDKIT_HTTP2 must be nghttp2 or h2, not 'h3'"):
        client.load_implementation()


def test_the_binding_has_the_numbers_of_the_interface():
    binding = pytest.importorskip(BINDING)
    numbers = {name: value for name, value in vars(outcome).items() if name.isupper()}
    assert len(numbers) == 9 and {name: getattr(binding, name) for name in numbers} == numbers


def test_calls_in_flight_complete_after_both_goaways(http2):
    """Request and response are larger than the windows, so both sides must still send."""
    waiting, large = [], bytes(300_000)
    pair = Pair(unary=waiting.append)
    call = pair.start(large)
    pair.server.announce_shutdown()
    pair.exchange()
    assert pair.client.draining
    pair.server.goaway()
    pair.exchange()
    assert pair.client.alive

    waiting[0].respond(waiting[0].message)
    pair.exchange()

    assert unary_result(call) == large
    assert pair.to_server.closed


def test_only_calls_after_the_last_accepted_stream_count_as_not_sent(http2):
    pair = Pair()
    accepted, ignored = pair.start(b"x"), pair.start(b"y")
    pair.client_endpoint.flush()
    unsent = pair.start(b"z")

    pair.client.data_received(goaway(2**31 - 1))
    assert [never_processed(call) for call in (accepted, ignored, unsent)] == [False, False, True]
    pair.client.data_received(goaway(accepted.id))
    pair.client.connection_lost(None)

    assert [never_processed(call) for call in (accepted, ignored)] == [False, True]


def test_a_request_that_has_not_left_completely_counts_as_not_sent(http2):
    pair = Pair()
    half_sent, sent = pair.start(bytes(1_000_000)), pair.start(None)
    pair.client_endpoint.flush()
    pair.client.data_received(REFUSED)
    queued = pair.start(b"x")
    pair.client.connection_lost(None)

    assert [never_processed(call) for call in (half_sent, sent, queued)] == [True, False, True]


def test_a_response_may_arrive_byte_by_byte_around_a_goaway(http2):
    frames = HEAD + body(b"\0\0") + goaway(1) + body(b"\0\0\2ok") + TRAILERS
    assert unary_result(call_answered_with(*(bytes([byte]) for byte in frames))) == b"ok"


def test_a_compressed_response_is_read(http2):
    head = wire.headers(1, wire.field(b":status", b"200") + wire.field(b"grpc-encoding", b"gzip"))
    pair, handler = Pair(), Recorder()
    pair.start(None, handler=handler)
    pair.client_endpoint.flush()
    pair.client.data_received(head + body(wire.message(gzip.compress(b"ok"), 1)))
    assert handler.messages == [b"ok"]


BAD_RESPONSES = {
    "too large": (HEAD + body(wire.message(bytes(101))) + TRAILERS, RESOURCE_EXHAUSTED),
    "truncated": (HEAD + body(wire.message(b"abc")[:-1]) + TRAILERS, INTERNAL),
    "unknown flag": (HEAD + body(wire.message(b"a", 2)) + TRAILERS, INTERNAL),
    "no encoding": (HEAD + body(wire.message(b"a", 1)) + TRAILERS, INTERNAL),
    "no trailers": (HEAD + wire.data(1, wire.message(b"a")), INTERNAL),
    "no status": (TRAILERS, INTERNAL),
    "status of a proxy": (wire.headers(1, wire.field(b":status", b"503"), end=True), UNAVAILABLE),
    "page of a proxy": (wire.headers(1, wire.field(b":status", b"502")) + wire.data(1, b"<html></html>"), UNAVAILABLE),
    "refused stream": (REFUSED, UNAVAILABLE),
    "refused stream below a GOAWAY": (goaway(1) + REFUSED, UNAVAILABLE),
    "HTTP/1.1": (b"HTTP/1.1 400 Bad Request\r\n\r\n", UNAVAILABLE),
    "short GOAWAY": (wire.frame(wire.GOAWAY, 0, 0, bytes(4)), UNAVAILABLE),
}


@pytest.mark.parametrize("name", BAD_RESPONSES)
def test_a_bad_response_fails_its_call_which_may_have_been_processed(http2, name):
    frames, code = BAD_RESPONSES[name]
    call = call_answered_with(frames)
    with pytest.raises(EtcdError) as raised:
        unary_result(call)
    assert raised.value.code == code
    assert not never_processed(call)


def test_a_damaged_response_raises_nothing_and_ends_its_call_once(http2):
    rng = random.Random(1)
    for _ in range(500):
        frames = bytearray(HEAD + body(wire.message(b"ok")) + goaway(1) + TRAILERS)
        for _ in range(2):
            frames[rng.randrange(len(frames))] = rng.randrange(rng.choice((12, 256)))
        call_answered_with(bytes(frames))


def test_a_paused_stream_does_not_block_other_calls(http2):
    server = Recorder()
    windows = {"stream_window_bytes": 100_000, "connection_window_bytes": 65535}
    pair = Pair(unary=lambda call: call.respond(bytes(200_000)), stream=server.opened, client_limits=windows)
    pair.start(None, b"/s/Stream").pause_reading()
    pair.exchange()
    for _ in range(500):
        server.call.write(bytes(1000))

    assert len(pair.unary(b"").message) == 200_000
    assert pair.server.queued_bytes > 400_000


def test_the_token_is_not_in_the_debug_log(http2, caplog):
    pair = Pair(unary=lambda call: call.respond(call.metadata(b"token")))
    with caplog.at_level(logging.DEBUG):
        assert pair.unary(b"", metadata=[(b"token", b"secret")]).message == b"secret"
    assert "secret" not in caplog.text
