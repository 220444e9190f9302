"""Unread streams do not hold up unary calls, and a connection that is closed for unread data is logged."""

import asyncio
import logging

import pytest

from etcdkit.transport.grpc import StreamMethod, UnaryMethod
from etcdkit.transport.grpc.server import GrpcServer
from tests.unit.transport import wire
from tests.unit.transport.pair import Recorder, Wire

MIB = 1 << 20
CANCEL = (8).to_bytes(4, "big")


def write_17_mib(call):
    call.write([bytes(MIB)] * 17)
    return Recorder()


@pytest.fixture
def handled():
    return []


@pytest.fixture
def session(handled, caplog):
    """A connection with the default limits, and an unread stream that exceeds them."""
    log = logging.Logger(__name__)
    log.addHandler(caplog.handler)
    loop = asyncio.new_event_loop()
    methods = {b"/s/Stream": StreamMethod(write_17_mib), b"/s/Unary": UnaryMethod(handled.append)}
    session = GrpcServer(methods, loop=loop, log=log).connection()
    session.connection_made(Wire())
    session.data_received(wire.PREFACE + wire.frame(wire.SETTINGS, 0, 0))
    session.data_received(wire.headers(1, wire.request_fields(b"/s/Stream")))
    assert session.queued_bytes > 16 * MIB
    yield session
    session.check_invariants()
    loop.close()


def request(session, stream_id):
    head = wire.headers(stream_id, wire.request_fields(b"/s/Unary"))
    session.data_received(head + wire.data(stream_id, wire.message(b""), end=True))


def test_unary_calls_wait_only_for_unary_responses(session, handled):
    request(session, 3)
    assert len(handled) == 1 and not handled[0].defer()

    handled[0].respond([bytes(MIB)] * 17)
    request(session, 5)
    session.check_invariants()
    assert len(handled) == 1

    session.data_received(wire.frame(wire.RST_STREAM, 0, 3, CANCEL))
    assert len(handled) == 2


@pytest.mark.parametrize(("count", "is_closed"), [(10, False), (100, True)])
def test_only_a_connection_that_is_closed_for_unread_data_is_logged(session, handled, caplog, count, is_closed):
    for number in range(count):
        request(session, 3 + 2 * number)
    for call in handled:
        call.respond([bytes(MIB)] * 4)
    assert session.transport.closed == is_closed

    session.connection_lost(None)

    assert caplog.messages == (["closed a connection with too much unread data"] if is_closed else [])
