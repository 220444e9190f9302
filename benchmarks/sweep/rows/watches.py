"""Watches over gRPC."""

from functools import partial
from typing import Final

from benchmarks.sweep.calls import Grpc, pairs_of, read
from benchmarks.sweep.row import Action, Case, Cost, Row, expect
from benchmarks.sweep.servers import Server, filled, writable
from benchmarks.sweep.shapes import STORED, Pair, prefix_end
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.transport.grpc.blocking import BlockingStream

FAN_OUT_PUTS: Final = 10
WATCHED_PUTS: Final = 200
WATCHERS_PER_STREAM: Final = 10


def open_watches(grpc: Grpc, prefixes: list[bytes], start_revision: int = 0, prev_kv: bool = False) -> BlockingStream:
    stream = grpc.open("Watch/Watch")
    for prefix in prefixes:
        create = pb.WatchCreateRequest(
            key=prefix, range_end=prefix_end(prefix), start_revision=start_revision, prev_kv=prev_kv
        )
        stream.write(pb.WatchRequest(create_request=create).SerializeToString())
    for _ in prefixes:
        answer = pb.WatchResponse.FromString(read(stream))
        expect("start of a watch", (answer.created, answer.canceled), (True, False))
    return stream


def read_events(stream: BlockingStream, count: int) -> list[Pair]:
    found: list[Pair] = []
    while len(found) < count:
        found += pairs_of(event.kv for event in pb.WatchResponse.FromString(read(stream)).events)
    return found


def catch_up(server: Server, case: Case, folder: bytes = b"", prev_kv: bool = False) -> Action:
    grpc, prefix = server.grpc(case), STORED + folder
    expected = [(key, value) for key, value in case.stored if key.startswith(prefix)]

    def action() -> None:
        with open_watches(grpc, [prefix], start_revision=1, prev_kv=prev_kv) as stream:
            expect("events", read_events(stream, len(expected)), expected)

    return action


def create(server: Server, case: Case) -> Action:
    grpc, prefixes = server.grpc(case), [key for key, _ in case.fresh]
    return lambda: open_watches(grpc, prefixes).cancel()


def live(server: Server, case: Case) -> Action:
    grpc, pairs = server.grpc(case), case.fresh
    stream = open_watches(server.grpc(case), [case.prefix], prev_kv=True)

    def action() -> None:
        for key, value in pairs:
            grpc.call("KV/Put", pb.PutRequest(key=key, value=value))
            expect("event", read_events(stream, 1), [(key, value)])

    return action


def fan_out(server: Server, case: Case) -> Action:
    grpc, watching = server.grpc(case), server.grpc(case)
    counts = [min(WATCHERS_PER_STREAM, case.size - at) for at in range(0, case.size, WATCHERS_PER_STREAM)]
    streams = [(open_watches(watching, [case.prefix] * count), count) for count in counts]

    def action() -> None:
        for key, value in case.shape.pairs(FAN_OUT_PUTS, case.prefix):
            grpc.call("KV/Put", pb.PutRequest(key=key, value=value))
            for stream, count in streams:
                expect("events", read_events(stream, count), [(key, value)] * count)

    return action


def among_many(server: Server, case: Case) -> Action:
    """Each put concerns one of the watchers."""
    grpc, pairs = server.grpc(case), case.fresh
    stream = open_watches(server.grpc(case), [key for key, _ in pairs])

    def action() -> None:
        grpc.call_all("KV/Put", [pb.PutRequest(key=key, value=value) for key, value in pairs[:WATCHED_PUTS]])
        expected = sorted(pairs[:WATCHED_PUTS])
        expect("events", sorted(read_events(stream, len(expected))), expected)

    return action


ROWS: Final = (
    Row("grpc-watch-catch-up", 1_000, "events", filled, catch_up),
    Row("grpc-watch-catch-up-prev", 1_000, "events", filled, partial(catch_up, prev_kv=True)),
    Row("grpc-watch-catch-up-folder", 1_000, "keys", filled, partial(catch_up, folder=b"f00/")),
    Row("grpc-watch-live", 50, "events", writable, live, Cost.WRITES),
    Row("grpc-watch-fan-out", 100, "watchers", writable, fan_out, Cost.WRITES),
    Row("grpc-watch-among-many", 300, "watchers", writable, among_many, Cost.WRITES),
    Row("grpc-watch-create", 1_000, "watchers", writable, create, Cost.WRITES),
)
