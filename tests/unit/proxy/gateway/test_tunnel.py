"""Two connections that are made one: nothing is lost, and a side that does not read holds the other one up."""

import asyncio
from typing import Any, cast

from etcdkit.proxy.gateway.tunnel import TunnelEnd


class Wire:
    """The transport of one end, as far as the tunnel uses it."""

    def __init__(self) -> None:
        self.sent = b""
        self.reads = True
        self.is_closed = False

    def set_write_buffer_limits(self, high: int) -> None:
        assert high > 0

    def write(self, data: bytes) -> None:
        self.sent += data

    def pause_reading(self) -> None:
        self.reads = False

    def resume_reading(self) -> None:
        self.reads = True

    def is_closing(self) -> bool:
        return self.is_closed

    def close(self) -> None:
        self.is_closed = True


def make_end() -> tuple[TunnelEnd, Wire]:
    end, wire = TunnelEnd(), Wire()
    end.connection_made(cast(asyncio.Transport, cast(Any, wire)))
    return end, wire


def test_what_came_early_is_forwarded_first() -> None:
    (client, near), (member, far) = make_end(), make_end()

    client.data_received(b"one ")
    assert not near.reads
    client.join(member)
    client.data_received(b"two")
    member.data_received(b"three")

    assert (far.sent, near.sent, near.reads) == (b"one two", b"three", True)


def test_a_side_that_does_not_read_pauses_the_other() -> None:
    (client, near), (member, far) = make_end(), make_end()
    client.join(member)

    member.pause_writing()
    assert (near.reads, far.reads) == (False, True)
    member.resume_writing()
    assert near.reads


def test_the_end_of_one_side_is_the_end_of_both() -> None:
    (client, near), (member, far) = make_end(), make_end()
    client.join(member)

    member.connection_lost(None)

    assert near.is_closed
    client.data_received(b"too late")
    assert not far.sent


def test_a_side_that_ended_before_the_other_was_there() -> None:
    (client, _), (member, far) = make_end(), make_end()
    lost: list[str] = []
    client.on_lost = lambda: lost.append("client")

    client.connection_lost(None)
    client.join(member)

    assert lost == ["client"] and far.is_closed
