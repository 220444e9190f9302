"""The states of both servers: whatever clients, handlers and the member do, only the listed changes occur."""

import random
import struct
from functools import partial
from itertools import count
from time import monotonic
from types import SimpleNamespace

import pytest

from etcdkit.transport.http2 import states
from etcdkit.transport.http2.choice import BINDING
from etcdkit.transport.http2.pure.server.endpoint import ServerEndpoint
from etcdkit.transport.http2.pure.server.methods import PureStreamMethod, PureUnaryMethod
from etcdkit.transport.http2.pure.server.session import ServerSession
from tests.support.transport import wire
from tests.support.transport.by_hand import ByHand, in_use
from tests.support.transport.pair import Recorder, ServerHooks, Wire

TIME_LIMITS = {"preface_seconds": 9, "headers_seconds": 9, "keepalive_seconds": 1, "keepalive_timeout_seconds": 5}
BINDING_STATES = {
    states.STREAM_RESETTING,
    states.INPUT_ENDING,
    states.LIFE_CLOSING,
    states.LIFE_TERMINATING,
    states.LIFE_TERMINATED,
}
ON_H2 = SimpleNamespace(
    Endpoint=ServerEndpoint, Session=ServerSession, UnaryMethod=PureUnaryMethod, StreamMethod=PureStreamMethod
)


class Walk:
    """One connection, and random steps of all who can act on it."""

    def __init__(self, seed, server=ON_H2):
        self.rng, self.hand, self.wire = random.Random(seed), ByHand(1 << 30), Wire()
        self.calls, self.due, self.last_id = [], [], -1
        loop = SimpleNamespace(call_soon=self.due.append, call_later=lambda seconds, callback: None)
        methods = {b"/u": server.UnaryMethod(self.calls.append), b"/s": server.StreamMethod(self.open)}
        make_endpoint = server.Endpoint if server is ON_H2 else partial(server.Endpoint, server=True)
        self.endpoint = make_endpoint(loop, methods=methods, hooks=ServerHooks(), budget=self.hand.budget)
        self.session = server.Session(self.endpoint)
        self.session.connection_made(self.wire)
        self.session.data_received(wire.PREFACE + wire.frame(wire.SETTINGS, 0, 0))

    def open(self, call):
        self.calls.append(call)
        return Recorder()

    def step(self):
        self.rng.choices([self.step_client, self.step_handler, self.step_member, self.turn], [6, 4, 1, 2])[0]()

    def step_client(self):
        rng = self.rng
        if self.last_id < 0 or rng.random() < 0.25:
            self.last_id += 2
            timeout = rng.choice([b"", wire.field(b"grpc-timeout", b"5S")])
            fields = wire.request_fields(rng.choice([b"/u", b"/s", b"/s", b"/none"])) + timeout
            self.session.data_received(wire.headers(self.last_id, fields, end=rng.random() < 0.1))
            return
        stream_id = max(self.last_id - rng.choice([0, 0, 2]), 1)
        frames = [
            wire.data(stream_id, wire.message(b"a"), end=False),
            wire.data(stream_id, wire.message(b"a"), end=True),
            wire.headers(stream_id, wire.field(b"a", b"b"), end=True),
            wire.frame(wire.RST_STREAM, 0, stream_id, bytes(4)),
            wire.frame(wire.WINDOW_UPDATE, 0, rng.choice([0, stream_id]), struct.pack(">I", 100_000)),
            wire.frame(wire.GOAWAY, 0, 0, bytes(8)),
            wire.frame(0xEE, 0, 0, bytes(16384)) * 8,  # a full read
        ]
        self.session.data_received(rng.choices(frames, [20, 10, 1, 4, 6, 0.3, 1])[0])

    def step_handler(self):
        if not self.calls:
            return
        call, message = self.rng.choice(self.calls[-3:]), bytes(self.rng.choice([1, 1, 70_000]))
        if call.answered and not call.closed:
            return
        if call.streaming:
            actions = [call.pause_reading, call.resume_reading, call.finish, call.shed, lambda: call.write(message)]
            self.rng.choices(actions, [3, 3, 1, 0.3, 3])[0]()
        else:
            call.respond(message)

    def step_member(self):
        session, now = self.session, self.rng.choice([2, 4, 8])
        actions = [
            lambda: self.endpoint.sweep(now, **TIME_LIMITS),
            lambda: self.endpoint.expire(now),
            lambda: session.end_calls(14, "stopping"),
            session.announce_shutdown,
            session.goaway,
        ]
        self.rng.choices(actions, [12, 4, 1, 1, 1])[0]()

    def turn(self):
        for _ in range(len(self.due)):
            self.due.pop(0)()
        self.hand.serve()

    def end(self):
        self.session.connection_lost(None)
        while self.due:
            self.turn()
        for call in self.calls:
            call.finish()


class HostileWalk(Walk):
    """The client also breaks the rules, several frames come in one read, and the transport fills up."""

    def step_client(self):
        if self.rng.random() < 0.6:
            super().step_client()
        else:
            self.session.data_received(b"".join(self.make_frame() for _ in range(self.rng.randint(1, 4))))

    def make_frame(self):
        rng, end = self.rng, self.rng.random() < 0.4
        if self.last_id < 0 or rng.random() < 0.3:
            self.last_id += 2
            odd = rng.choice([[], [], [(b"Bad", b"")], [(b"grpc-timeout", b"1n")], [(b"grpc-timeout", b"x")]])
            return wire.headers(self.last_id, wire.request_fields(rng.choice([b"/u", b"/s"]), extra=odd), end=end)
        body = rng.choice([b"", wire.message(b"a") * 2, wire.message(b"a", flag=2), wire.message(b"abc")[:6]])
        frames = [
            wire.data(self.last_id, body, end=end),
            wire.headers(self.last_id, wire.field(rng.choice([b"a", b":path"]), b"b"), end=end),
            wire.frame(wire.RST_STREAM, 0, self.last_id, bytes(4)),
            wire.frame(wire.PING, 0, 0, bytes(8)) * 5,
        ]
        return rng.choices(frames, [20, 2, 3, 1])[0]

    def step_member(self):
        session, now = self.session, monotonic() + self.rng.choice([2, 4, 8])
        actions = [
            lambda: self.endpoint.sweep(now, **TIME_LIMITS),
            lambda: self.endpoint.expire(now),
            lambda: session.end_calls(14, "stopping"),
            session.pause_writing,
            session.resume_writing,
            session.announce_shutdown,
            session.goaway,
            session.close,
            lambda: session.abort("stopping"),
        ]
        self.rng.choices(actions, [4, 4, 2, 2, 4, 1, 1, 0.5, 0.5])[0]()


@pytest.mark.filterwarnings("error")  # an exception in a callback of nghttp2 is only a warning
def test_a_hostile_client_causes_no_illegal_change_in_the_binding():
    binding = pytest.importorskip(BINDING)
    for seed in range(200):
        walk = HostileWalk(seed, binding)
        for _ in range(60):
            walk.step()
            walk.session.check_invariants()
        walk.end()

        assert not in_use(walk.hand.budget) and not walk.session.running, f"seed {seed}"


def test_the_binding_refuses_an_illegal_change():
    walk = Walk(0, pytest.importorskip(BINDING))
    walk.end()

    with pytest.raises(AssertionError, match="life stopped cannot become life serving"):
        walk.session.connection_made(walk.wire)


def test_random_steps_make_all_legal_changes_and_no_others(monkeypatch):
    seen = set()

    def change(state, new_state):
        seen.add((state, new_state))
        return states.change(state, new_state)

    for module in ("session", "stream"):
        monkeypatch.setattr(f"etcdkit.transport.http2.pure.server.{module}.change", change)
    for seed in range(60):
        clock = count(0, 0.0007).__next__  # a turn has three steps
        for module in ("session", "stream"):
            monkeypatch.setattr(f"etcdkit.transport.http2.pure.server.{module}.monotonic", clock)
        walk = Walk(seed)
        for _ in range(80):
            walk.step()
            walk.session.check_invariants()
        walk.end()

        assert not in_use(walk.hand.budget) and not walk.session.running, f"seed {seed}"
    legal = {(state, new_state) for state, allowed in states.NEXT_STATES.items() for new_state in allowed}
    assert seen == {pair for pair in legal if BINDING_STATES.isdisjoint(pair)}


def test_an_illegal_change_names_both_states():
    with pytest.raises(AssertionError, match="stream gone cannot become stream open"):
        states.change(states.STREAM_GONE, states.STREAM_OPEN)
