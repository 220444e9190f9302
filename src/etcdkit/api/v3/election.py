"""The Election service: candidates wait in a queue; the first one leads, and its key's value is the proclaimed value.

    Campaign   enter the queue, and wait until all earlier keys are gone
    Proclaim   change the value, if the leader's key still exists
    Resign     delete the key, if it still exists
    Leader     the first key;  Observe: the first key, and every later change

Source: v3electionpb.Election.
"""

from contextlib import aclosing
from typing import Final

from etcdkit.api.v3.local import LocalMethods
from etcdkit.api.v3.queue_calls import WaiterCalls, local_queue, waiting_queue
from etcdkit.api.v3.waiting_call import WaitingCall, server_stream, unary_that_waits
from etcdkit.base.errors import UNKNOWN, AuthError, EtcdError, LeaseNotFound, NoLeader, Stopped, classes_with_text
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.client.rpc.queue import Place, Queue
from etcdkit.client.rpc.request import compare, put_request, txn_request
from etcdkit.pb import rpc_pb2, v3election_pb2
from etcdkit.state.auth.open_streams import AccessWithdrawn
from etcdkit.transport.grpc.call import Call

NOT_LEADER_TEXT: Final = "election: not leader"
NO_LEADER_TEXT: Final = "election: no leader"
NO_KEY_TEXT: Final = '"leader" field must be provided'


class ElectionApi:
    """Handlers of Campaign, Proclaim, Leader, Observe and Resign."""

    def __init__(self, methods: LocalMethods, tasks: TaskOwner) -> None:
        self._methods = methods
        self._observers: dict[WaitingCall, None] = {}  # those that require a leader
        pb = v3election_pb2
        self.campaign = unary_that_waits(tasks, pb.CampaignRequest.FromString, self._campaign)
        self.proclaim = unary_that_waits(tasks, pb.ProclaimRequest.FromString, self._proclaim)
        self.leader = unary_that_waits(tasks, pb.LeaderRequest.FromString, self._leader)
        self.resign = unary_that_waits(tasks, pb.ResignRequest.FromString, self._resign)
        self.observe = server_stream(tasks, pb.LeaderRequest.FromString, self._observe)

    async def _campaign(self, call: Call, request: v3election_pb2.CampaignRequest) -> bytes:
        queue = waiting_queue(self._methods, call, request.name)
        place = await queue.enter(request.lease, request.value)
        if place.value != request.value:  # the key existed before, with another value
            await self._update(queue, place, request.value)
        if await queue.wait_turn(place) is None:
            raise EtcdError(LeaseNotFound.text, UNKNOWN)
        leader = v3election_pb2.LeaderKey(name=request.name, key=place.key, rev=place.revision, lease=place.lease)
        return v3election_pb2.CampaignResponse(header=place.header, leader=leader).SerializeToString()

    async def _update(self, queue: Queue, place: Place, value: bytes) -> None:
        try:
            await _put(queue, place.key, place.revision, place.lease, value)
        except EtcdError:
            await queue.abandon(place)
            raise

    async def _proclaim(self, call: Call, request: v3election_pb2.ProclaimRequest) -> bytes:
        leader = _leader_of(request)
        queue = local_queue(self._methods, call, leader.name)
        lease = leader.lease or await queue.grant()
        header = await _put(queue, leader.key, leader.rev, lease, request.value)
        return v3election_pb2.ProclaimResponse(header=header).SerializeToString()

    async def _resign(self, call: Call, request: v3election_pb2.ResignRequest) -> bytes:
        leader = _leader_of(request)
        queue = local_queue(self._methods, call, leader.name)
        if not leader.lease:
            await queue.grant()  # as etcd does, which opens a session for each of these calls
        header = await queue.leave(leader.key, leader.rev)
        return v3election_pb2.ResignResponse(header=header).SerializeToString()

    async def _leader(self, call: Call, request: v3election_pb2.LeaderRequest) -> bytes:
        response = await local_queue(self._methods, call, request.name).first()
        if not response.kvs:
            raise EtcdError(NO_LEADER_TEXT, UNKNOWN)
        return _leader_response(response)

    # -- the stream

    def cut_leaderless(self) -> None:
        """End the Observe calls that require a leader. Campaign calls go on waiting, as upstream."""
        for waiting in list(self._observers):
            waiting.abort(NoLeader())

    async def _observe(self, waiting: WaitingCall, request: v3election_pb2.LeaderRequest) -> None:
        """Observe. As in etcd, most errors end the stream without a status, also a permission that it never had."""
        calls = WaiterCalls(self._methods, waiting.call)
        queue = Queue(calls, request.name)
        if waiting.call.metadata(b"hasleader") == b"true":
            self._observers[waiting] = None
        try:
            async with aclosing(queue.observe()) as leaders:
                async for leader in leaders:
                    await waiting.write(_leader_response(leader))
        except Stopped, AccessWithdrawn:
            raise
        except EtcdError as error:
            # Each new leader needs another read and another watch, for which the token may be too old.
            if calls.was_answered and error.text.endswith(tuple(kind.text for kind in classes_with_text(AuthError))):
                raise AccessWithdrawn from None
        finally:
            self._observers.pop(waiting, None)


def _leader_of(
    request: v3election_pb2.ProclaimRequest | v3election_pb2.ResignRequest,
) -> v3election_pb2.LeaderKey:
    if not request.HasField("leader"):
        raise EtcdError(NO_KEY_TEXT, UNKNOWN)
    return request.leader


async def _put(queue: Queue, key: bytes, revision: int, lease: int, value: bytes) -> rpc_pb2.ResponseHeader:
    created_then = compare("create", key, "=", revision)
    response = await queue.txn(txn_request([created_then], [put_request(key, value, lease=lease)]))
    if not response.succeeded:
        raise EtcdError(NOT_LEADER_TEXT, UNKNOWN)
    return response.header


def _leader_response(found: rpc_pb2.RangeResponse) -> bytes:
    return v3election_pb2.LeaderResponse(header=found.header, kv=found.kvs[0]).SerializeToString()
