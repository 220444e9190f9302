"""Calls in process: a handler cannot tell them from those of the wire."""

import asyncio

import pytest

from etcdkit.api.v3.local import HIGH_MARK_BYTES, LocalMethods
from etcdkit.base.errors import UNAVAILABLE, UNIMPLEMENTED, EtcdError, NoLeader
from etcdkit.transport.grpc.call import Call
from etcdkit.transport.http2.server import StreamMethod, UnaryMethod
from tests.support.event_loop import run, until
from tests.unit.api.v3.fake_call import FakeCall
from tests.unit.api.v3.local_calls import Streams, refuse

ORIGIN = FakeCall(metadata={b"token": b"me"})


def answer_with_token(call: Call) -> None:
    call.respond([call.message, call.metadata(b"token") or b"", call.peer.encode()])


def methods(streams: Streams | None = None) -> LocalMethods:
    table: dict[bytes, UnaryMethod | StreamMethod] = {
        b"/a.B/C": UnaryMethod(answer_with_token),
        b"/a.B/No": UnaryMethod(refuse),
    }
    if streams is not None:
        table[b"/a.B/S"] = StreamMethod(streams.open)
    return LocalMethods(table)


def test_a_unary_call_is_answered_as_its_origin() -> None:
    assert run(methods().unary(b"/a.B/C", b"hello ", ORIGIN)) == b"hello me" + ORIGIN.peer.encode()


def test_refusals_are_raised() -> None:
    with pytest.raises(EtcdError, match="etcdserver: no leader") as caught:
        run(methods().unary(b"/a.B/No", b"", ORIGIN))
    assert caught.value.code == NoLeader.code

    with pytest.raises(EtcdError, match="unknown method X for service a.B") as caught:
        run(methods().unary(b"/a.B/X", b"", ORIGIN))
    assert caught.value.code == UNIMPLEMENTED


def test_messages_go_both_ways_and_the_end_is_told_once() -> None:
    async def scenario() -> None:
        streams = Streams()
        with methods(streams).open(b"/a.B/S", ORIGIN) as stream:
            await stream.send(b"1")
            stream.end()
            handler = streams.opened[0]
            handler.call.write(b"one")
            handler.call.finish()
            assert await stream.receive() == b"one"
            assert await stream.receive() is None
        stream.cancel()
        assert handler.events == [b"1", "end", 0]

    run(scenario())


def test_leaving_a_stream_cancels_the_call() -> None:
    async def scenario() -> None:
        streams = Streams()
        with methods(streams).open(b"/a.B/S", ORIGIN):
            pass
        handler = streams.opened[0]
        assert handler.events == [8]
        assert handler.call.closed and not handler.call.write(b"late")

    run(scenario())


def test_a_unary_call_of_a_waiting_method_is_cancelled_with_its_caller() -> None:
    async def scenario() -> None:
        streams = Streams()
        waiting = asyncio.ensure_future(methods(streams).unary(b"/a.B/S", b"q", ORIGIN))
        await until(lambda: bool(streams.opened and streams.opened[0].events))
        waiting.cancel()
        await asyncio.wait({waiting})
        assert streams.opened[0].events == [b"q", "end", 8]

    run(scenario())


def test_a_handler_that_is_ahead_of_its_reader_is_told_so() -> None:
    async def scenario() -> None:
        streams = Streams()
        with methods(streams).open(b"/a.B/S", ORIGIN) as stream:
            handler = streams.opened[0]
            assert handler.call.write(b"x" * HIGH_MARK_BYTES)
            assert not handler.call.write(b"y")
            await stream.receive()
            assert handler.events == []
            await stream.receive()
            assert handler.events == ["drain"]

    run(scenario())


def test_a_sender_waits_for_a_handler_that_does_not_read() -> None:
    async def scenario() -> None:
        streams = Streams()
        with methods(streams).open(b"/a.B/S", ORIGIN) as stream:
            handler = streams.opened[0]
            handler.call.pause_reading()
            sending = asyncio.ensure_future(stream.send(b"1"))
            await asyncio.sleep(0)
            assert handler.events == [] and not sending.done()
            handler.call.resume_reading()
            await sending
            assert handler.events == [b"1"]

    run(scenario())


def test_all_streams_can_be_ended_with_a_status() -> None:
    async def scenario() -> None:
        streams = Streams()
        local = methods(streams)
        with local.open(b"/a.B/S", ORIGIN) as stream:
            local.end_calls(UNAVAILABLE, "stopped")
            with pytest.raises(EtcdError, match="stopped"):
                await stream.receive()
        local.end_calls(UNAVAILABLE, "nobody is left")
        assert streams.opened[0].events == [0]

    run(scenario())
