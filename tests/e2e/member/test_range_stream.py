"""RangeStream of a live member: both clients, many readers who stall, and who asks a real 3.5.1 for it."""

import asyncio
import socket
import struct
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import pytest

from etcdkit.base.errors import UNIMPLEMENTED, Compacted, EtcdError
from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.transport.grpc.blocking import BlockingStream
from tests.e2e.member.measuring import address_of, resident_bytes, stream_bytes_max
from tests.support.harness import EtcdProcess, clean_environment, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.patient_client import patient_async_client, patient_client
from tests.support.reference import reference_binary
from tests.support.transport import wire

pytestmark = pytest.mark.slow(order=5)

PATH: Final = b"/etcdserverpb.KV/RangeStream"
VALUES: Final = 256
VALUE_BYTES: Final = 256 * 1024
READERS: Final = 32
# What so many stalled readers may cost: a message each, and what HTTP/2 and the sockets hold of it. Whole answers would
# be 2 GiB.
MEMORY_BYTES_MAX: Final = READERS * 3 * 1024 * 1024
# Half-read streams of one connection, each of which would have a message of 256 KiB in memory.
STREAMS: Final = 2000
PLAN: Final = MemoryPlan(256 << 20)
REQUEST: Final = pb.RangeRequest(key=b"k", range_end=b"l").SerializeToString()


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdProcess]:
    flags = [f"--memory-budget-bytes={PLAN.budget_bytes}"]
    with start_etcd(tmp_path_factory.mktemp("range"), binary=ours_binary("etcd"), flags=flags) as running:
        with patient_client([running.endpoint]) as client:
            for number in range(VALUES):
                client.kv.put(b"k%04d" % number, b"%04d" % number + b"x" * VALUE_BYTES)
        yield running


def read_to_the_end(stream: BlockingStream) -> pb.RangeResponse:
    messages = []
    while (message := stream.read(PATIENCE_SECONDS)) is not None:
        messages.append(message)
    return pb.RangeStreamResponse.FromString(b"".join(messages)).range_response


def test_both_clients_read_all_of_it(server: EtcdProcess) -> None:
    async def read_async() -> list[pb.RangeResponse]:
        async with patient_async_client([server.endpoint]) as client:
            return [part async for part in client.kv.get_stream(b"k", prefix=True, serializable=True)]

    with patient_client([server.endpoint]) as client:
        parts = list(client.kv.get_stream(b"k", prefix=True))
    again = asyncio.run(read_async())

    assert len(parts) > 100
    for got in (parts, again):
        merged = pb.RangeResponse()
        for part in got:
            merged.MergeFrom(part)
        assert [kv.key for kv in merged.kvs] == [b"k%04d" % number for number in range(VALUES)]
        assert all(kv.value[:4] == kv.key[1:] and len(kv.value) == VALUE_BYTES + 4 for kv in merged.kvs)
        assert (merged.count, merged.more, merged.header.revision) == (VALUES, False, VALUES + 1)


def test_readers_who_stall_cost_a_message_each(server: EtcdProcess) -> None:
    with ExitStack() as stack:
        client = stack.enter_context(patient_client([server.endpoint]))
        client.maintenance.status()
        before = resident_bytes(server.pid)
        streams = []
        for _ in range(READERS):
            own = stack.enter_context(patient_client([server.endpoint]))
            stream = stack.enter_context(own.open_stream(PATH))
            stream.write(REQUEST)
            stream.finish_writing()
            assert stream.read(PATIENCE_SECONDS) is not None  # it has begun, and that was all that is taken
            streams.append(stream)
        client.kv.put(b"others", b"are served")
        grown = resident_bytes(server.pid) - before

        assert grown < MEMORY_BYTES_MAX, f"{grown / 1e6:.0f} MB for {READERS} readers"
        # The one who goes on gets the rest of it.
        rest = read_to_the_end(streams[0])
        assert rest.count == VALUES and 0 < len(rest.kvs) < VALUES


def test_streams_of_one_connection_that_stall_cost_what_a_connection_may(server: EtcdProcess) -> None:
    no_window = wire.frame(wire.SETTINGS, 0, 0, struct.pack(">HI", 4, 0))
    block, body = wire.request_fields(PATH), wire.message(REQUEST)
    with patient_client([server.endpoint]) as client, socket.create_connection(address_of(server)) as stalled:
        client.maintenance.status()
        before = resident_bytes(server.pid)
        stalled.sendall(wire.PREFACE + no_window)
        for stream_id in range(1, 2 * STREAMS, 2):
            stalled.sendall(wire.headers(stream_id, block) + wire.data(stream_id, body))
        stalled.sendall(wire.frame(wire.PING, 0, 0, b"ping-pong"[:8]))
        stalled.settimeout(PATIENCE_SECONDS)
        got = b""
        while b"ping-pon" not in got:
            got += stalled.recv(65536)
        for _ in range(200):  # turns of the loop in which they could go on
            client.maintenance.status()
        grown = resident_bytes(server.pid) - before

        assert grown < stream_bytes_max(PLAN) < STREAMS * VALUE_BYTES, f"{grown / 1e6:.0f} MB for {STREAMS} streams"
        assert sum(len(part.kvs) for part in client.kv.get_stream(b"k", limit=8, prefix=True)) == 8  # others are served


def test_compaction_reaches_a_reader_who_is_too_slow(server: EtcdProcess) -> None:
    with patient_client([server.endpoint]) as slow, patient_client([server.endpoint]) as client:
        parts = slow.kv.get_stream(b"k", prefix=True)
        next(parts)
        client.kv.compact(client.kv.put(b"later", b"").header.revision, physical=True)
        with pytest.raises(Compacted):
            list(parts)


def test_a_real_3_5_has_no_such_method(tmp_path: Path) -> None:
    with start_etcd(tmp_path, binary=reference_binary("etcd")) as real, patient_client([real.endpoint]) as client:
        with pytest.raises(EtcdError) as refused:
            list(client.kv.get_stream(b"k"))
        assert refused.value.code == UNIMPLEMENTED


@pytest.mark.needs("curl")
def test_the_gateway_has_no_path_for_it(server: EtcdProcess) -> None:
    command = ["curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "-d", '{"key":"aw=="}']
    done = subprocess.run(
        [*command, f"{server.client_url}/v3/kv/rangestream"],
        env=clean_environment(),
        capture_output=True,
        check=True,
        timeout=PATIENCE_SECONDS,
    )
    assert done.stdout == b"404"
