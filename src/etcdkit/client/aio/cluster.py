"""The members of the cluster, as `etcdctl member` shows and changes them."""

from collections.abc import Sequence

from etcdkit.base.display.reprs import describe
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.rpc import method
from etcdkit.client.values import Member
from etcdkit.pb import rpc_pb2 as rpc


class AsyncCluster:
    """`client.cluster`. Ids are those of `Member.id`."""

    def __init__(self, client: AsyncStore) -> None:
        self._client = client

    def __repr__(self) -> str:
        return describe(self, client=self._client)

    async def members(self) -> list[Member]:
        """Return all members.

        ```python
        for member in await client.cluster.members():
            print(member.name, member.client_urls)
        ```
        """
        answer = await self._client.call(method.CLUSTER_MEMBER_LIST, rpc.MemberListRequest(linearizable=True))
        return [_member(member) for member in answer.members]

    async def add(self, peer_urls: str | Sequence[str], *, learner: bool = False) -> Member:
        """Add a member, before it is started; a learner has no vote until it is promoted.

        ```python
        added = await client.cluster.add("http://10.0.0.4:2380", learner=True)
        ```
        """
        request = rpc.MemberAddRequest(peerURLs=_urls(peer_urls), isLearner=learner)
        answer = await self._client.call(method.CLUSTER_MEMBER_ADD, request)
        return _member(answer.member)

    async def update(self, member_id: int, peer_urls: str | Sequence[str]) -> None:
        """Change the peer URLs of a member.

        ```python
        await client.cluster.update(added.id, "http://10.0.0.5:2380")
        ```
        """
        request = rpc.MemberUpdateRequest(ID=member_id, peerURLs=_urls(peer_urls))
        await self._client.call(method.CLUSTER_MEMBER_UPDATE, request)

    async def promote(self, member_id: int) -> None:
        """Give a learner a vote. Raise LearnerNotReady until it has nearly everything that the leader has.

        ```python
        try:
            await client.cluster.promote(added.id)
        except LearnerNotReady:
            print("try it again later")
        ```
        """
        await self._client.call(method.CLUSTER_MEMBER_PROMOTE, rpc.MemberPromoteRequest(ID=member_id))

    async def remove(self, member_id: int) -> None:
        """Remove a member: it ends, and cannot come back with its data.

        ```python
        await client.cluster.remove(added.id)
        ```
        """
        await self._client.call(method.CLUSTER_MEMBER_REMOVE, rpc.MemberRemoveRequest(ID=member_id))


def _member(member: rpc.Member) -> Member:
    return Member(member.ID, member.name, tuple(member.peerURLs), tuple(member.clientURLs), member.isLearner)


def _urls(urls: str | Sequence[str]) -> Sequence[str]:
    return urls.split(",") if isinstance(urls, str) else urls
