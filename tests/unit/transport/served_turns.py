"""A server whose turns and clock the test controls."""

from collections.abc import Callable
from time import monotonic
from typing import Any

from etcdkit.base.errors import RESOURCE_EXHAUSTED
from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.grpc import Call, StreamMethod, UnaryMethod
from etcdkit.transport.http2.server import Session, make_endpoint
from tests.support.transport import wire
from tests.support.transport.pair import ServerHooks, Wire

PATH = b"/s/Unary"
SLOW_SECONDS = 0.005  # longer than a turn


class Clock:
    """The time of a session on h2, where a few frames could fill a turn of a busy machine. Each reading takes 10 us."""

    seconds = 0.0

    @classmethod
    def read(cls):
        cls.seconds += 10e-6
        return cls.seconds


def spend(seconds):
    Clock.seconds += seconds
    until = monotonic() + seconds
    while monotonic() < until:
        pass


class Hooks(ServerHooks):
    def inflate(self, call: Any, data: bytes) -> None:
        call.fail(RESOURCE_EXHAUSTED, "a bomb")


class Turns:
    """An event loop of which every turn is a call."""

    def __init__(self) -> None:
        self.due: list[Callable[[], None]] = []

    def call_soon(self, callback: Callable[[], None]) -> None:
        self.due.append(callback)

    def call_later(self, seconds: float, callback: Callable[[], None]) -> None:
        """No deadlines here."""

    def turn(self) -> None:
        due, self.due = self.due, []
        for callback in due:
            callback()


class Served:
    """A session of a server whose turns are counted, fed by hand."""

    def __init__(self, method: UnaryMethod | StreamMethod) -> None:
        self.loop = Turns()
        self.wire = Wire()
        self.budget = Budget(MemoryPlan(256 << 20), self.loop.call_soon)
        self.session = Session(make_endpoint(self.loop, budget=self.budget, methods={PATH: method}, hooks=Hooks()))
        self.session.connection_made(self.wire)
        self.session.data_received(wire.PREFACE + wire.frame(wire.SETTINGS, 0, 0))
        self.loop.turn()


def slow(handled: list[Any]) -> Callable[[Call], None]:
    def handler(call: Call) -> None:
        handled.append(call)
        spend(SLOW_SECONDS)
        call.respond(b"")

    return handler


def some(frames: Any, count: int) -> bytes:
    return b"".join(next(frames) for _ in range(count))


def opened_calls(count):
    return b"".join(wire.headers(1 + 2 * number, wire.request_fields(PATH)) for number in range(count))
