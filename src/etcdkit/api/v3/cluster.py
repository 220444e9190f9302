"""The Cluster service: the member list, and changes to it. Source: etcdserverpb.Cluster.

The headers of its responses have no revision, as in etcd. The members in a response are those right after the change.
"""

from collections.abc import Iterable, Sequence

from etcdkit.api.v3.dispatch import Dispatcher, unary
from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.api.v3.interceptors.authentication import token_of
from etcdkit.base.errors import MemberBadURLs
from etcdkit.base.go.urls import read_urls
from etcdkit.pb import rpc_pb2
from etcdkit.server.membership.reconfiguration import Reconfiguration
from etcdkit.server.requests.service import Service
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.transport.grpc.call import Call


class ClusterApi:
    """Handlers of MemberAdd, MemberRemove, MemberUpdate, MemberPromote and MemberList."""

    def __init__(
        self,
        service: Service,
        dispatcher: Dispatcher,
        header: HeaderEncoder,
        membership: ClusterMembership,
        reconfiguration: Reconfiguration,
    ) -> None:
        self._service = service
        self._dispatcher = dispatcher
        self._header = header
        self._membership = membership
        self._reconfiguration = reconfiguration
        self.member_add = unary(rpc_pb2.MemberAddRequest.FromString, self._member_add)
        self.member_remove = unary(rpc_pb2.MemberRemoveRequest.FromString, self._member_remove)
        self.member_update = unary(rpc_pb2.MemberUpdateRequest.FromString, self._member_update)
        self.member_promote = unary(rpc_pb2.MemberPromoteRequest.FromString, self._member_promote)
        self.member_list = unary(rpc_pb2.MemberListRequest.FromString, self._member_list)

    # -- changes

    def _member_add(self, call: Call, request: rpc_pb2.MemberAddRequest) -> None:
        urls = self._checked_urls(request.peerURLs)
        self._dispatcher.answer_later(call, self._add(urls, is_learner=request.isLearner))

    async def _add(self, urls: Sequence[str], *, is_learner: bool) -> bytes:
        newcomer, members = await self._reconfiguration.add_member(urls, is_learner=is_learner)
        response = rpc_pb2.MemberAddResponse(member=_encode(newcomer), members=map(_encode, members))
        return self._header.encode_without_revision() + response.SerializeToString()

    def _member_remove(self, call: Call, request: rpc_pb2.MemberRemoveRequest) -> None:
        self._dispatcher.answer_later(call, self._remove(call, request.ID))

    async def _remove(self, call: Call, member_id: int) -> bytes:
        members = await self._reconfiguration.remove_member(member_id, self._dispatcher.recheck_of(call))
        return self._answer(rpc_pb2.MemberRemoveResponse(members=map(_encode, members)))

    def _member_update(self, call: Call, request: rpc_pb2.MemberUpdateRequest) -> None:
        """Check the URLs first: upstream checks them only when they are applied on all members, and then panics."""
        self._checked_urls(request.peerURLs)
        self._dispatcher.answer_later(call, self._update(request.ID, list(request.peerURLs)))

    async def _update(self, member_id: int, urls: Sequence[str]) -> bytes:
        members = await self._reconfiguration.update_member(member_id, urls)
        return self._answer(rpc_pb2.MemberUpdateResponse(members=map(_encode, members)))

    def _member_promote(self, call: Call, request: rpc_pb2.MemberPromoteRequest) -> None:
        self._dispatcher.answer_later(call, self._promote(call, request.ID))

    async def _promote(self, call: Call, member_id: int) -> bytes:
        members = await self._reconfiguration.promote_member(
            member_id, token_of(call), recheck=self._dispatcher.recheck_of(call)
        )
        return self._answer(rpc_pb2.MemberPromoteResponse(members=map(_encode, members)))

    def _checked_urls(self, urls: Iterable[str]) -> Sequence[str]:
        try:
            return read_urls(list(urls))
        except ValueError:
            raise MemberBadURLs from None

    # -- the list

    def _member_list(self, call: Call, request: rpc_pb2.MemberListRequest) -> None:
        if request.linearizable:
            self._dispatcher.answer_later(call, self._list_linearizable())
        else:
            call.respond(self._list())

    async def _list_linearizable(self) -> bytes:
        await self._service.wait_linearizable()
        return self._list()

    def _list(self) -> bytes:
        return self._answer(rpc_pb2.MemberListResponse(members=map(_encode, self._membership.get_members())))

    def _answer(
        self,
        response: rpc_pb2.MemberRemoveResponse
        | rpc_pb2.MemberUpdateResponse
        | rpc_pb2.MemberPromoteResponse
        | rpc_pb2.MemberListResponse,
    ) -> bytes:
        return self._header.encode_without_revision() + response.SerializeToString()


def _encode(member: Member) -> rpc_pb2.Member:
    return rpc_pb2.Member(
        ID=member.id,
        name=member.name,
        peerURLs=member.peer_urls,
        clientURLs=member.client_urls,
        isLearner=member.is_learner,
    )
