"""What the server on h2 adds to that library: a client cannot make it slow, large, or raise an exception."""

import random
import struct
import tracemalloc

import pytest
from h2.exceptions import ProtocolError

from etcdkit.transport.http2.pure.server.connection import ServerConnection
from etcdkit.transport.http2.pure.server.endpoint import ServerEndpoint
from etcdkit.transport.http2.pure.server.methods import PureStreamMethod, PureUnaryMethod
from etcdkit.transport.http2.pure.server.session import ServerSession
from tests.support.transport import wire
from tests.support.transport.by_hand import ByHand, in_use
from tests.support.transport.pair import Recorder, ServerHooks, Wire

OPENING = wire.PREFACE + wire.frame(wire.SETTINGS, 0, 0)


@pytest.fixture
def connection():
    connection = ServerConnection(100)
    connection.feed(OPENING)
    connection.receive_frame(connection.take_frame())
    return connection


def test_a_header_block_may_update_the_table_size_only_twice(connection):
    to_zero, to_4096 = b"\x20", b"\x3f\xe1\x1f"
    assert connection.receive_frame(wire.headers(1, to_zero + to_4096 + wire.request_fields()))

    with pytest.raises(ProtocolError, match="too many updates"):
        connection.receive_frame(wire.headers(3, to_4096 + to_zero + to_4096 + wire.request_fields()))


def test_unknown_settings_are_forgotten(connection):
    known = len(connection.remote_settings)

    connection.receive_frame(wire.frame(wire.SETTINGS, 0, 0, struct.pack(">HIHI", 1000, 1, 1001, 1)))

    assert len(connection.remote_settings) == known


def test_closed_streams_and_texts_of_statuses_are_forgotten(connection):
    connection.receive_frame(wire.frame(wire.SETTINGS, 0, 0, struct.pack(">HI", 1, 1 << 30)))  # a huge header table

    for stream_id in range(1, 400, 2):
        connection.receive_frame(wire.headers(stream_id, end=True))
        connection.send_headers(stream_id, [(b":status", b"200"), (b"grpc-message", b"%d" % stream_id)], True)

    assert len(connection.streams) < 40 and len(connection.encoder.header_table.dynamic_entries) < 100


def test_sizes_of_the_header_table_do_not_pile_up_for_the_next_response(connection):
    for size in (0, 4096) * 100:
        connection.receive_frame(wire.frame(wire.SETTINGS, 0, 0, struct.pack(">HI", 1, size)))

    assert connection.encoder.encode([(b":status", b"200")]) == b"\x20\x88"  # size 0, and the field


def test_an_incomplete_setting_is_an_error(connection):
    with pytest.raises(ProtocolError, match="incomplete setting"):
        connection.receive_frame(wire.frame(wire.SETTINGS, 0, 0, bytes(7)))


def test_a_released_connection_keeps_nothing_that_its_client_sent(connection):
    tracemalloc.start()
    try:
        for stream_id in range(1, 200, 2):
            connection.receive_frame(wire.headers(stream_id))
        connection.receive_frame(wire.frame(wire.HEADERS, 0, 201, bytes(16000)))
        connection.feed(bytes(100_000))

        connection.release()

        kept = tracemalloc.take_snapshot().traces
    finally:
        tracemalloc.stop()
    assert not connection.streams and max(trace.size for trace in kept) < 4096


def test_damaged_frames_raise_nothing_and_leave_no_memory_counted():
    """`ServerHooks` raises what a step of the session has raised."""
    rng, budget = random.Random(1), ByHand(1 << 30).budget
    methods = {
        b"/u": PureUnaryMethod(lambda call: call.respond(b"ok")),
        b"/s": PureStreamMethod(lambda call: Recorder()),
    }
    endpoint = ServerEndpoint(None, methods=methods, hooks=ServerHooks(), budget=budget)
    frames = [
        wire.headers(1, wire.request_fields(b"/s")),
        wire.data(1, wire.message(b"a"), end=False),
        wire.headers(3, wire.request_fields(b"/u")),
        wire.frame(wire.WINDOW_UPDATE, 0, 3, struct.pack(">I", 100)),
        wire.data(3, wire.message(b"a")),
        wire.frame(wire.SETTINGS, 0, 0, struct.pack(">HI", 4, 1)),
        wire.frame(wire.PRIORITY, 0, 1, bytes(5)),
        wire.frame(wire.PING, 0, 0, bytes(8)),
        wire.headers(1, wire.field(b"a", b"b"), end=True),
        wire.frame(wire.RST_STREAM, 0, 1, bytes(4)),
    ]
    for _ in range(300):
        sent = [bytearray(frame) for frame in frames + rng.sample(frames, 2)]
        sent.insert(rng.randrange(len(sent)), sent.pop())
        damaged = rng.choice(sent)
        damaged[rng.choice((3, 4, 8, rng.randrange(len(damaged))))] = rng.randrange(rng.choice((12, 256)))
        session = ServerSession(endpoint)
        session.connection_made(Wire())
        for piece in (OPENING + b"".join(sent[:5]), b"".join(sent[5:])):
            session.data_received(piece)
            endpoint.flush()
        session.check_invariants()
        session.connection_lost(None)

        assert not in_use(budget) and not session.running
