"""Proposes member attributes and the cluster version, in the form that all members understand.

etcd 3.4 knows only v2 requests for them, etcd 3.7 only requests of their own; 3.5 and 3.6 know both.

A version without the v2 API is not proposed while the v2 store has content. Each start checks that, too, but a member
that joins has no content yet.
"""

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import format_id
from etcdkit.pb import membership_pb2
from etcdkit.server.membership.newer_members import WITHOUT_V2_ENTRIES, NewerMembers
from etcdkit.server.requests.service import Service
from etcdkit.server.settings import ServerSettings
from etcdkit.state.members import Member
from etcdkit.state.members.membership import MEMBERS_PREFIX, VERSION_PATH
from etcdkit.state.members.versions import behavior_of
from etcdkit.state.request import proposal as kinds
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.user_content import describe_stranded, has_user_content


class MembershipPublisher:
    """Implements `cluster_version.Publisher`. The methods return when the entry is applied, or raise EtcdError."""

    def __init__(self, service: Service, newer: NewerMembers, settings: ServerSettings, v2store: V2Store) -> None:
        self._service = service
        self._newer = newer
        self._settings = settings
        self._v2store = v2store

    async def publish_attributes(self, member: Member) -> None:
        # A member that has just joined does not know the others yet. And if its entry became part of the snapshot that
        # it receives, it would get no answer, and wait for the request's timeout.
        await self._service.wait_linearizable()
        if await self._may_use_v2():
            await self._service.propose_v2_put(attributes_path(member.id), member.attributes_json(), may_retry=True)
            return
        attributes = membership_pb2.Attributes(
            name=member.name.encode(errors="surrogateescape"),
            client_urls=[url.encode(errors="surrogateescape") for url in member.client_urls],
        )
        request = membership_pb2.ClusterMemberAttrSetRequest(member_ID=member.id, member_attributes=attributes)
        await self._service.call(kinds.CLUSTER_MEMBER_ATTR_SET, request)

    async def publish_version(self, version: str) -> None:
        if not behavior_of(version).has_v2_api and not self._settings.may_drop_v2_content:
            await self._service.wait_linearizable()  # a new leader may not have applied the last v2 write yet
            if has_user_content(self._v2store):
                raise EtcdError(describe_stranded(self._v2store, behavior_of(version).name))
        if await self._may_use_v2():
            await self._service.propose_v2_put(VERSION_PATH, version)
            return
        request = membership_pb2.ClusterVersionSetRequest(ver=version.encode())
        await self._service.call(kinds.CLUSTER_VERSION_SET, request)

    async def _may_use_v2(self) -> bool:
        if not self._settings.behavior.publishes_by_v2:
            return False
        await self._newer.wait_asked()
        return self._newer.find(WITHOUT_V2_ENTRIES) is None


def attributes_path(member_id: int) -> str:
    return f"{MEMBERS_PREFIX}/{format_id(member_id)}/attributes"
