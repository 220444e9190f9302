"""The KV service: validates requests and passes them to the service.

A request enters the log in its canonical encoding, whatever the client sent: parsers disagree about other encodings.
Older upstream members take an empty `range_end` for "all later keys", and protobuf 7 refuses a padded length that
protobuf 4 accepts. So a request is encoded again, on all levels of a transaction, and loses its unknown fields. A put
keeps its bytes if they are canonical already, which saves copying its value.

Source: etcdserverpb.KV; the checks are those of upstream's api/v3rpc/key.go.
"""

import asyncio
from typing import Any, Final

from google.protobuf.message import DecodeError

from etcdkit.api.v3.dispatch import Dispatcher, auth_info_of, known_bytes, refuse
from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.base.errors import Canceled, EtcdError
from etcdkit.base.loop.tasks import run_in_turns
from etcdkit.base.varint import decode_varint
from etcdkit.pb import rpc_pb2
from etcdkit.pb.rpc_table import PAGE_BYTES_FIELD
from etcdkit.server.requests.reads import Reads
from etcdkit.server.requests.txn_precheck import TxnPrecheck
from etcdkit.server.upkeep.compaction_runner import CompactionRunner
from etcdkit.state.mvcc.answer import Steps
from etcdkit.state.mvcc.txn import is_txn_readonly, is_txn_serializable
from etcdkit.state.mvcc.txn_plan import DELETE_RANGE, Op, TxnPlan, encode_steps
from etcdkit.state.mvcc.validate import (
    begin_txn_check,
    check_delete_request,
    check_nested_steps,
    check_put_request,
    check_range_request,
)
from etcdkit.state.request import proposal as kinds
from etcdkit.transport.grpc.call import Call

_parse_put = rpc_pb2.PutRequest.FromString
_parse_range = rpc_pb2.RangeRequest.FromString
_parse_delete = rpc_pb2.DeleteRangeRequest.FromString
_parse_txn = rpc_pb2.TxnRequest.FromString
_parse_compaction = rpc_pb2.CompactionRequest.FromString

# Tags of PutRequest
_KEY: Final = 0x0A
_VALUE: Final = 0x12
_LEASE: Final = 0x18
_PREV_KV: Final = 0x20
_IGNORE_VALUE: Final = 0x28
_IGNORE_LEASE: Final = 0x30
# No message has a size with more digits.
_SIZE_DIGITS_MAX: Final = 10


class KvApi:
    """Handlers of etcdserverpb.KV. Performance-critical: no task, future or wrapper per call."""

    def __init__(
        self,
        reads: Reads,
        dispatcher: Dispatcher,
        header: HeaderEncoder,
        compactions: CompactionRunner,
        precheck: TxnPrecheck,
        *,
        txn_ops_max: int,
        checks_sort_order: bool = False,
    ) -> None:
        self._reads = reads
        self._dispatcher = dispatcher
        self._header = header
        self._compactions = compactions
        self._precheck = precheck
        self._txn_ops_max = txn_ops_max
        self._checks_sort_order = checks_sort_order
        self._long_check = asyncio.Lock()  # one at a time: parsed, a request may take a hundred times its size

    def put(self, call: Call) -> None:
        try:
            body = call.message
            request = _parse_put(body)
            check_put_request(request)
            self._dispatcher.propose(call, kinds.PUT, request, body if is_canonical_put(body) else known_bytes(request))
        except (EtcdError, DecodeError) as error:
            refuse(call, error)

    def range(self, call: Call) -> None:
        try:
            request = _parse_range(call.message)
            check_range_request(request, self._checks_sort_order)
            bytes_max = _page_bytes_of(call) if request.limit > 1 else 0
            self._reads.submit_range(self._dispatcher.take_call_id(call), request, auth_info_of(call), bytes_max)
        except (EtcdError, DecodeError) as error:
            refuse(call, error)

    def delete_range(self, call: Call) -> None:
        try:
            request = _parse_delete(call.message)
            check_delete_request(request)
            body = known_bytes(request)
            plan = TxnPlan([], [Op(DELETE_RANGE, request)], []) if request.prev_kv else None
            if plan is not None and self._precheck.may_return_too_much(plan):
                self._dispatcher.start(call, self._precheck_and_propose(call, plan, kinds.DELETE_RANGE, request, body))
            else:
                self._dispatcher.propose(call, kinds.DELETE_RANGE, request, body)
        except (EtcdError, DecodeError) as error:
            refuse(call, error)

    def txn(self, call: Call) -> None:
        try:
            request = _parse_txn(call.message)
            plan = begin_txn_check(request, self._txn_ops_max, self._checks_sort_order)
            if is_txn_readonly(plan):
                call_id = self._dispatcher.take_call_id(call)
                serializable = is_txn_serializable(plan)
                self._reads.submit_readonly_txn(call_id, plan, serializable=serializable, auth_info=auth_info_of(call))
            elif plan.is_flat:
                is_in_doubt = self._precheck.is_flat_in_doubt(plan, auth_info_of(call))
                self._propose_txn(call, plan, known_bytes(request), is_in_doubt)
            else:
                self._propose_nested(call, plan)
        except (EtcdError, DecodeError) as error:
            refuse(call, error)

    def _propose_nested(self, call: Call, plan: TxnPlan) -> None:
        steps = self._nested_steps(call, plan)
        try:
            next(steps)
        except StopIteration:  # it has ended in its first slice
            return
        self._dispatcher.start(call, self._run_long_check(steps))

    def _nested_steps(self, call: Call, plan: TxnPlan) -> Steps[None]:
        yield from check_nested_steps(plan, self._txn_ops_max, self._checks_sort_order)
        body = yield from encode_steps(plan)
        is_in_doubt = yield from self._precheck.doubt_steps(plan, auth_info_of(call))
        self._propose_txn(call, plan, body, is_in_doubt)

    async def _run_long_check(self, steps: Steps[None]) -> None:
        async with self._long_check:
            await run_in_turns(steps)

    def _propose_txn(self, call: Call, plan: TxnPlan, body: bytes, is_in_doubt: bool) -> None:
        if is_in_doubt:
            self._dispatcher.start(call, self._precheck_and_propose(call, plan, kinds.TXN, plan, body))
        else:
            self._dispatcher.propose(call, kinds.TXN, plan, body)

    async def _precheck_and_propose(self, call: Call, plan: TxnPlan, kind: int, request: Any, body: bytes) -> None:
        await self._precheck.wait_caught_up()
        self._dispatcher.recheck(call)
        await run_in_turns(self._precheck.check_steps(plan, auth_info_of(call)))
        if call.closed:  # a write that its client has given up must not follow that client's later writes
            raise Canceled
        self._dispatcher.propose(call, kind, request, body)

    async def _compact_physically(self, call: Call, request: rpc_pb2.CompactionRequest) -> bytes:
        answer = await self._dispatcher.propose_and_wait(call, kinds.COMPACTION, request)
        await self._compactions.wait_finished()
        return self._header.complete(answer)

    def compact(self, call: Call) -> None:
        try:
            request = _parse_compaction(call.message)
            body = known_bytes(request)
            if request.physical:
                self._dispatcher.answer_later(call, self._compact_physically(call, request))
            else:
                self._dispatcher.propose(call, kinds.COMPACTION, request, body)
        except (EtcdError, DecodeError) as error:
            refuse(call, error)


def is_canonical_put(body: bytes) -> bool:
    """Return whether a valid PutRequest is what `known_bytes` would make of it, without copying its value."""
    position = previous_tag = 0
    while position < len(body):
        tag = body[position]
        if tag <= previous_tag or tag not in (_KEY, _VALUE, _LEASE, _PREV_KV, _IGNORE_VALUE, _IGNORE_LEASE):
            return False
        # Only lengths are decoded: a lease id is a long integer, which is slow in compiled code.
        first = last = position + 1
        while body[last] > 127:
            last += 1
        if body[last] == 0 or (last - first == 9 and body[last] > 1):  # empty, padded, or more than 64 bits
            return False
        position = last + 1
        if tag in (_KEY, _VALUE):
            size, _ = decode_varint(body, first)
            position += size
        elif tag != _LEASE and body[first] != 1:
            return False
        previous_tag = tag
    return True


def _page_bytes_of(call: Call) -> int:
    """Return the client's limit for a page; 0 if it has sent none, or no size. Upstream ignores that field, too."""
    text = call.metadata(PAGE_BYTES_FIELD)
    return int(text) if text is not None and text.isdigit() and len(text) <= _SIZE_DIGITS_MAX else 0
