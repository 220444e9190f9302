"""Makes the requests of the rows, over gRPC and HTTP/1.1."""

import http.client
import json
import time
from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from typing import Any, Final

from google.protobuf.message import Message

from benchmarks.access import OPEN, Access
from benchmarks.process import BenchError
from benchmarks.sweep.row import expect
from benchmarks.sweep.shapes import Pair, prefix_end
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.transport.grpc.blocking import BlockingStream

WAIT_SECONDS_MAX: Final = 60.0
LEASE_SECONDS: Final = 3600
PACKAGES: Final = {"Lock": "v3lockpb", "Election": "v3electionpb"}


class Grpc:
    """One connection. A method is named like `KV/Put`."""

    def __init__(self, address: str, access: Access = OPEN) -> None:
        self._channel = access.channel(address)
        self._metadata = ((b"token", access.token),) if access.token else ()

    def close(self) -> None:
        self._channel.close()

    def call(self, method: str, request: Message) -> bytes:
        return self._channel.unary(_path(method), request.SerializeToString(), WAIT_SECONDS_MAX)

    def open(self, method: str) -> BlockingStream:
        return self._channel.stream(_path(method), self._metadata)

    def begin(self, method: str, request: Message) -> BlockingStream:
        """Send a call's only request, without waiting for a response."""
        stream = self.open(method)
        stream.write(request.SerializeToString())
        stream.finish_writing()
        return stream

    def call_all(self, method: str, requests: Iterable[Message], at_once: int = 50) -> list[bytes]:
        answers: list[bytes] = []
        rest = iter(requests)
        while streams := [self.begin(method, request) for request in islice(rest, at_once)]:
            answers += map(read, streams)
        return answers

    def range(self, prefix: bytes, **fields: Any) -> pb.RangeResponse:
        request = pb.RangeRequest(key=prefix, range_end=prefix_end(prefix), **fields)
        return pb.RangeResponse.FromString(self.call("KV/Range", request))

    def txn(self, request: pb.TxnRequest) -> pb.TxnResponse:
        return pb.TxnResponse.FromString(self.call("KV/Txn", request))

    def revision(self) -> int:
        return self.range(b"none").header.revision

    def expect_count(self, prefix: bytes, count: int) -> None:
        expect("number of keys", self.range(prefix, count_only=True).count, count)

    def fill(self, pairs: Sequence[Pair], txn_puts: int, lease: int = 0) -> None:
        for at in range(0, len(pairs), txn_puts):
            self.txn(pb.TxnRequest(success=[put(key, value, lease) for key, value in pairs[at : at + txn_puts]]))

    def grant(self, count: int, seconds: int = LEASE_SECONDS) -> list[int]:
        answers = self.call_all("Lease/LeaseGrant", [pb.LeaseGrantRequest(TTL=seconds)] * count)
        return [pb.LeaseGrantResponse.FromString(answer).ID for answer in answers]


class Http:
    """One connection, which is kept alive."""

    def __init__(self, address: str) -> None:
        self._connection = http.client.HTTPConnection(address, timeout=WAIT_SECONDS_MAX)

    def close(self) -> None:
        self._connection.close()

    def send(self, method: str, path: str, body: bytes | None = None, headers: Mapping[str, str] = {}) -> None:
        self._connection.request(method, path, body, headers)

    def receive(self) -> http.client.HTTPResponse:
        response = self._connection.getresponse()
        if response.status >= http.HTTPStatus.MULTIPLE_CHOICES:
            raise BenchError(f"status {response.status}: {response.read()!r:.200}")
        return response

    def ask(self, method: str, path: str, body: bytes | None = None, headers: Mapping[str, str] = {}) -> bytes:
        self.send(method, path, body, headers)
        return self.receive().read()

    def post(self, path: str, fields: object, headers: Mapping[str, str] = {}) -> Any:
        return json.loads(self.ask("POST", path, json.dumps(fields).encode(), headers))


def put(key: bytes, value: bytes, lease: int = 0) -> pb.RequestOp:
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=value, lease=lease))


def pairs_of(kvs: Iterable[Any]) -> list[Pair]:
    return [(kv.key, kv.value) for kv in kvs]


def read(stream: BlockingStream) -> bytes:
    message = stream.read(WAIT_SECONDS_MAX)
    if message is None:
        raise BenchError("a call ended without a response")
    return message


def wait_for_count(grpc: Grpc, prefix: bytes, count: int, pause_seconds: float) -> None:
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while (found := grpc.range(prefix, count_only=True).count) != count:
        if time.monotonic() > deadline:
            raise BenchError(f"still {found} keys instead of {count}")
        time.sleep(pause_seconds)


def _path(method: str) -> bytes:
    return f"/{PACKAGES.get(method.partition('/')[0], 'etcdserverpb')}.{method}".encode()
