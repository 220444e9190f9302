"""A namespace: clients of the proxy see only the keys below a prefix, without the prefix.

    --namespace=app/    the client's  key [a, z)    is the member's  [app/a, app/z)

Messages are changed in place. An empty key stays empty in requests in which members refuse it.
Upstream: client/v3/namespace.
"""

from collections.abc import Iterable
from itertools import chain
from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.base.errors import TooManyOps
from etcdkit.client.rpc.request import ZERO_BYTE, prefix_end
from etcdkit.pb import kv_pb2 as kv
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.state.mvcc.answer import Steps
from etcdkit.state.mvcc.txn_plan import malformed

type Ranged = rpc.RangeRequest | rpc.DeleteRangeRequest | rpc.WatchCreateRequest | rpc.Compare
type KvResponse = rpc.RangeResponse | rpc.PutResponse | rpc.DeleteRangeResponse | rpc.TxnResponse

# Each level of a transaction holds a copy of all levels below it.
NESTED_BYTES_MAX: Final = 64 << 20
# Each level also takes a frame of Python's stack. Members accept 128 levels by default.
LEVELS_MAX: Final = 512


class Namespace:
    """Adds the prefix to requests, and removes it from responses. Without a prefix it changes nothing."""

    def __init__(self, prefix: bytes) -> None:
        self.prefix: Final = prefix
        self._end: Final = prefix_end(prefix) if prefix else ZERO_BYTE

    # -- requests

    def add_to_range(self, message: Ranged) -> None:
        if self.prefix and message.key:
            self._add_to_interval(message)

    def add_to_watch(self, message: rpc.WatchCreateRequest) -> None:
        """Add the prefix. Here an empty key means the first key."""
        if self.prefix:
            self._add_to_interval(message)

    def add_to_put(self, message: rpc.PutRequest) -> None:
        if self.prefix and message.key:
            message.key = self.prefix + message.key

    def add_to_txn_steps(self, message: rpc.TxnRequest, held_bytes: int = 0, level: int = 1) -> Steps[None]:
        """Add the prefix on all levels. Nested transactions are bytes, which are encoded again even without one."""
        for compare in message.compare:
            yield
            self.add_to_range(compare)
        for operation in chain(message.success, message.failure):
            yield
            kind = operation.WhichOneof("request")
            if kind == "request_range":
                self.add_to_range(operation.request_range)
            elif kind == "request_put":
                self.add_to_put(operation.request_put)
            elif kind == "request_delete_range":
                self.add_to_range(operation.request_delete_range)
            elif kind == "request_txn":
                size = held_bytes + len(operation.request_txn)
                if size > NESTED_BYTES_MAX or level >= LEVELS_MAX:
                    raise TooManyOps
                try:
                    nested = rpc.TxnRequest.FromString(operation.request_txn)
                except DecodeError:
                    raise malformed() from None
                yield from self.add_to_txn_steps(nested, size, level + 1)
                operation.request_txn = nested.SerializeToString()

    def _add_to_interval(self, message: Ranged) -> None:
        message.key = self.prefix + message.key
        if message.range_end:
            message.range_end = self._end if message.range_end == ZERO_BYTE else self.prefix + message.range_end

    # -- answers

    def take_from(self, answer: KvResponse) -> None:
        if not self.prefix:
            return
        if isinstance(answer, rpc.RangeResponse):
            self._take_from_pairs(answer.kvs)
        elif isinstance(answer, rpc.DeleteRangeResponse):
            self._take_from_pairs(answer.prev_kvs)
        elif isinstance(answer, rpc.PutResponse):
            if answer.HasField("prev_kv"):
                self._take_from_pairs((answer.prev_kv,))
        else:
            for response in answer.responses:
                self._take_from_operation(response)

    def take_from_events(self, events: Iterable[kv.Event]) -> None:
        if not self.prefix:
            return
        for event in events:
            self._take_from_pairs((event.kv, event.prev_kv) if event.HasField("prev_kv") else (event.kv,))

    def take_from_lease(self, answer: rpc.LeaseTimeToLiveResponse) -> None:
        """Keep only the keys of the namespace."""
        if self.prefix:
            keys = [key.removeprefix(self.prefix) for key in answer.keys if key.startswith(self.prefix)]
            del answer.keys[:]
            answer.keys.extend(keys)

    def _take_from_operation(self, response: rpc.ResponseOp) -> None:
        kind = response.WhichOneof("response")
        if kind == "response_range":
            self.take_from(response.response_range)
        elif kind == "response_put":
            self.take_from(response.response_put)
        elif kind == "response_delete_range":
            self.take_from(response.response_delete_range)
        elif kind == "response_txn":
            nested = rpc.TxnResponse.FromString(response.response_txn)
            self.take_from(nested)
            response.response_txn = nested.SerializeToString()

    def _take_from_pairs(self, pairs: Iterable[kv.KeyValue]) -> None:
        for pair in pairs:
            pair.key = pair.key.removeprefix(self.prefix)
