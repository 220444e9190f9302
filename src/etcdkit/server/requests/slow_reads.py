"""Logs slow reads: those that waited long for the leader's confirmation, and those that read many keys.

Reads are not timed one by one. Those that are answered in one turn waited for the same ReadIndex round, or for less
time. So one look at the clock per turn shows whether any may have been slow; only then each is logged, as etcd does.

Upstream: etcdserver/util.go, warnOfExpensiveReadOnlyRangeRequest and -TxnRequest.
"""

from collections.abc import Iterable

from etcdkit.base.loop.isolation import isolated
from etcdkit.base.varint import decode_varint
from etcdkit.pb.rpc_pb2 import TxnResponse
from etcdkit.server.requests.apply_times import ApplyTimes, answer_size
from etcdkit.server.requests.read_index import Read
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import SLICE_BYTES, Answer
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.redacted_text import describe_request

_KVS_TAG = 2 << 3 | 2


class SlowReads:
    """Logs slow reads, and counts them together with slow entries, as etcd does."""

    def __init__(self, times: ApplyTimes, *, slow_seconds: float) -> None:
        self._times = times
        self.slow_seconds = slow_seconds

    def tell(self, reads: Iterable[Read], results: dict[int, Result], seconds: float) -> None:
        """Log those of `reads` that have a result. The others are still in progress, or have no response."""
        for read in reads:
            result = results.get(read.call_id)
            if result is not None and read.kind in (kinds.RANGE, kinds.TXN):
                self.tell_one(read, result, seconds)

    @isolated("the log line about a slow read")
    def tell_one(self, read: Read, result: Result, seconds: float) -> None:
        if not self._times.count_slow():
            return
        is_range = read.kind == kinds.RANGE
        response = None
        if isinstance(result, Answer):
            response = f"size:{answer_size(result)}"
            if is_range:
                response = f"{_count_range(result)} {response}"
            elif result.size <= SLICE_BYTES:  # a larger one would take too long to parse
                response = f"{_count_txn(result.body)} {response}"
        self._times.tell_slow(
            request=describe_request(read.request),
            result=result,
            seconds=seconds,
            prefix="read-only range " if is_range else "read-only txn ",
            response=response,
        )


def _count_range(answer: Answer) -> str:
    content = answer.content
    return f"range_response_count:{count_kvs([content] if isinstance(content, bytes) else content)}"


def _count_txn(body: bytes) -> str:
    ranges = (op.response_range for op in TxnResponse.FromString(body).responses if op.HasField("response_range"))
    return f"responses:<{' '.join(f'range_response_count:{len(answer.kvs)}' for answer in ranges)}>"


def count_kvs(pieces: list[bytes]) -> int:
    """Return how many kvs a RangeResponse has, without parsing them: they come first, each with its length.

    A tag and its length are in the same piece; the KeyValue may continue in the next one.
    """
    count = position = 0
    for piece in pieces:
        while position < len(piece) and piece[position] == _KVS_TAG:
            size, position = decode_varint(piece, position + 1)
            position += size
            count += 1
        if position < len(piece):
            break
        position -= len(piece)
    return count
