"""Clients of a member on disk: they submit requests with call ids, and record the answers.

async with open_clients(tmp_path) as clients:
    answer = await clients.answer(clients.put(b"key"))
"""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from etcdkit.base.errors import EtcdError
from etcdkit.pb.rpc_pb2 import PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.requests.service import Service
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.mvcc.txn_plan import read_all
from etcdkit.state.request import proposal as kinds
from tests.support.event_loop import until
from tests.support.server.member_on_disk import MemberOnDisk, open_member


class Clients:
    """In the place of the API: the member delivers answers to `take`."""

    def __init__(self) -> None:
        self.member: MemberOnDisk
        self.answers: dict[int, list[Result]] = {}
        self.deliveries: list[list[int]] = []  # call ids that were answered together
        self.cancelled: set[int] = set()
        self.last_call_id = 0

    @property
    def service(self) -> Service:
        return self.member.service

    def take(self, answers: Sequence[tuple[int, Result]]) -> None:
        self.deliveries.append([call_id for call_id, _ in answers])
        for call_id, result in answers:
            self.answers.setdefault(call_id, []).append(result)

    def call_id(self) -> int:
        self.last_call_id += 1
        return self.last_call_id

    def put(self, key: bytes, value: bytes = b"v", lease: int = 0) -> int:
        call_id, request = self.call_id(), PutRequest(key=key, value=value, lease=lease)
        self.service.submit(call_id, kinds.PUT, request, request.SerializeToString())
        return call_id

    def range(self, request: RangeRequest) -> int:
        call_id = self.call_id()
        self.member.reads.submit_range(call_id, request)
        return call_id

    def expire(self, now: float) -> None:
        self.service.expire(now)
        self.member.reads.expire(now)

    async def answer(self, call_id: int) -> Result:
        """Wait for the answer. Fail if there is more than one."""
        await until(lambda: call_id in self.answers)
        (result,) = self.answers[call_id]
        return result

    async def fill(self, count: int) -> None:
        """Put so many keys."""
        for start in range(0, count, 500):
            puts = [
                RequestOp(request_put=PutRequest(key=b"%06d" % number, value=b"v"))
                for number in range(start, min(start + 500, count))
            ]
            request, call_id = TxnRequest(success=puts), self.call_id()
            self.service.submit(call_id, kinds.TXN, read_all(request), request.SerializeToString())
            assert isinstance(await self.answer(call_id), Answer)


@asynccontextmanager
async def open_clients(directory: Path, *, elect: bool = True, **settings: Any) -> AsyncIterator[Clients]:
    clients = Clients()
    listener = ApiListener(
        deliver=clients.take, is_cancelled=clients.cancelled.__contains__, recheck=lambda call_id: None
    )
    async with open_member(directory, listener=listener, **settings) as member:
        clients.member = member
        if elect:
            await member.elect()
        yield clients


def error_of(result: Result) -> type:
    assert isinstance(result, EtcdError)
    return type(result)


def kvs_of(result: Result) -> list[tuple[bytes, bytes]]:
    assert isinstance(result, Answer)
    return [(kv.key, kv.value) for kv in RangeResponse.FromString(result.body).kvs]
