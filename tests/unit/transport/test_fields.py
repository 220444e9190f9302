"""What the header fields of a request may say: Go's rules, which are others over TLS (`bridged`) than without."""

from typing import Any

import pytest

from etcdkit.transport.grpc import Call, UnaryMethod
from etcdkit.transport.http2.server import Session, make_endpoint
from tests.support.transport import wire
from tests.support.transport.by_hand import ByHand
from tests.support.transport.pair import IS_SERVER_ON_H2, Recorder, ServerHooks, Wire

METHOD, SCHEME, PATH = (b":method", b"POST"), (b":scheme", b"http"), (b":path", b"/s/Unary")
AUTHORITY, KIND, TE = (b":authority", b"x:2379"), (b"content-type", b"application/grpc"), (b"te", b"trailers")
START = [METHOD, SCHEME, PATH, AUTHORITY]
GRPC = [*START, KIND, TE]
MESSAGE = wire.data(1, wire.message(b"x"))
RESET = (wire.RST_STREAM, (1).to_bytes(4, "big"))
ANSWERS = (wire.HEADERS, wire.RST_STREAM, wire.GOAWAY)
# h2 ends the whole connection for a wrong length, and for trailers that do not end their stream.
MALFORMED, CLOSED = (wire.GOAWAY, "close 255") if IS_SERVER_ON_H2 else (wire.RST_STREAM, "close 1")

Fields = list[tuple[bytes, bytes]]

GOOD: list[Fields] = [
    GRPC,
    [METHOD, SCHEME, PATH, (b":authority", b"http://127.0.0.1:2379"), KIND, TE],  # clientv3 3.4
    [METHOD, SCHEME, PATH, (b":authority", b"/run/etcd.sock"), KIND, TE],  # Go's clients of a socket
    [METHOD, SCHEME, PATH, KIND, TE],
    [*GRPC, (b"host", b"x")],
    [*GRPC, (b"content-length", b"6" if IS_SERVER_ON_H2 else b"1")],  # the binding checks it for other requests only
    [*GRPC, (b"x", b"tab\tand \xff")],
]
GOOD_WITHOUT_TLS: list[Fields] = [
    [*START, KIND, (b"te", b"gzip")],
    [*GRPC, (b"keep-alive", b"1")],
    [METHOD, (b":scheme", b"ftp"), PATH, AUTHORITY, KIND],
]
BAD: list[Fields] = [
    [METHOD, SCHEME, AUTHORITY, KIND],
    [*START, PATH, KIND],
    [METHOD, *START, KIND],
    [*START, AUTHORITY, KIND],
    [*START, (b":unknown", b"a"), KIND],
    [*START, (b":status", b"200"), KIND],
    [METHOD, SCHEME, AUTHORITY, KIND, PATH],
    [METHOD, SCHEME, (b":path", b"/s/Unary\n"), AUTHORITY, KIND],
    [METHOD, SCHEME, PATH, (b":authority", b"a\r\nb"), KIND],
    [*GRPC, (b"x", b"a\r\nb")],
    [*GRPC, (b"x", b"a\0")],
    [*GRPC, (b"X", b"a")],
    [*GRPC, (b"a b", b"a")],
    [*GRPC, (b"", b"a")],
    [*GRPC, (b"connection", b"close")],
    [*GRPC, (b"host", b"a"), (b"host", b"b")],
]


def block(fields: Fields) -> bytes:
    return b"".join(wire.field(name, value) for name, value in fields)


class Served:
    """A server's session, fed by hand. `bridged`: as over TLS, where requests that are no gRPC have an application."""

    def __init__(self, *, bridged: bool) -> None:
        self.wire, self.handler = Wire(), Recorder()
        methods: Any = {b"/s/Unary": UnaryMethod(self.answer)}
        self.session = Session(make_endpoint(None, methods=methods, hooks=ServerHooks(), budget=ByHand(1 << 30).budget))
        self.session.bridge = self.handler.opened if bridged else None
        self.session.connection_made(self.wire)
        self.session.data_received(wire.PREFACE + wire.frame(wire.SETTINGS, 0, 0))
        self.seen: list[Any] = []

    def answer(self, call: Call) -> None:
        self.seen.append(call.metadata(b"x"))
        call.respond(b"")

    def first_answer(self, sent: bytes) -> tuple[int, bytes]:
        """Return the kind and the payload of the first frame that answers a request."""
        self.wire.written.clear()
        self.session.data_received(sent)
        frames = wire.frames_of(b"".join(self.wire.written))
        return next((frame[0], frame[3]) for frame in frames if frame[0] in ANSWERS)

    def kind_of_answer(self, fields: Fields) -> int:
        return self.first_answer(wire.headers(1, block(fields)) + MESSAGE)[0]


@pytest.mark.parametrize("bridged", [False, True])
def test_what_a_call_may_say(bridged: bool) -> None:
    for fields in GOOD:
        assert Served(bridged=bridged).kind_of_answer(fields) == wire.HEADERS, fields
    for fields in GOOD_WITHOUT_TLS:
        assert Served(bridged=bridged).kind_of_answer(fields) == (wire.RST_STREAM if bridged else wire.HEADERS), fields
    for fields in BAD:
        served = Served(bridged=bridged)
        assert served.first_answer(wire.headers(1, block(fields)) + MESSAGE) == RESET, fields
        assert not served.seen and not served.handler.told


def test_what_was_good_once_excuses_no_other_value() -> None:
    """Fields that repeat the last call's are not looked at again; all others are."""
    served = Served(bridged=False)
    for number, (value, kind) in enumerate(((b"a", 1), (b"a", 1), (b"\n", 3), (b"\n", 3), (b"a", 1), (b"b", 1))):
        stream_id = 2 * number + 1
        sent = wire.headers(stream_id, block([*GRPC, (b"x", value)])) + wire.data(stream_id, wire.message(b""))
        assert served.first_answer(sent)[0] == kind
    assert served.seen == [b"a", b"a", b"a", b"b"]


@pytest.mark.parametrize(
    ("trailers", "ends", "answer"),
    [
        ([(b"a", b"b")], True, wire.HEADERS),
        ([(b"a", b"b")], False, MALFORMED),
        ([PATH], True, wire.RST_STREAM),
        ([(b"A", b"b")], True, wire.RST_STREAM),
    ],
)
def test_trailers_end_a_call_and_say_nothing_of_it(trailers: Fields, ends: bool, answer: int) -> None:
    begun = wire.headers(1, block(GRPC)) + wire.data(1, wire.message(b"x")[:-1], end=False)

    sent = begun + wire.headers(1, block(trailers), end=ends)

    assert Served(bridged=False).first_answer(sent)[0] == answer


@pytest.mark.parametrize(
    ("length", "bodies", "told"),
    [
        (b"3", [b"ab", b"c"], ["open", "message 2", "message 1", "end"]),
        (b"3", [b"ab", b""], ["open", "message 2", CLOSED]),
        (b"3", [b"ab", b"cd"], ["open", "message 2", CLOSED]),
        (b"3x", [b"abc"], []),
        (b"", [b"abc"], []),
    ],
)
def test_a_body_is_as_long_as_it_was_said_to_be(length: bytes, bodies: list[bytes], told: list[str]) -> None:
    served = Served(bridged=True)

    served.session.data_received(wire.headers(1, block([*START, (b"content-length", length)])))
    for number, body in enumerate(bodies, 1):
        served.session.data_received(wire.data(1, body, end=number == len(bodies)))
    served.session.endpoint.flush()

    assert served.handler.told == told


def test_what_is_no_call_needs_a_method_a_scheme_and_a_path() -> None:
    for missing in (METHOD, SCHEME, PATH):
        served = Served(bridged=True)
        fields = [field for field in START if field != missing]
        assert served.first_answer(wire.headers(1, block(fields), end=True)) == RESET
        assert not served.handler.told
