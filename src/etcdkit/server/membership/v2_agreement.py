"""Compares the v2 index of all members before the first v2 request after a downgrade from 3.6.

That index names in-order keys and decides a swap by `prevIndex`, so it must be the same everywhere. All members make
their v2 store anew at the downgrade. But etcd 3.6 does that again for each later `.snap`, and then loses count of the
members' restarts. If the indexes differ, or a member does not answer, v2 requests are refused.

Members of Go's etcd do not report their index, so they are not compared.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import format_id
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.server.membership.leader_view import PeerFetch
from etcdkit.server.membership.newer_members import ASK_SECONDS_MAX, V2Unsupported
from etcdkit.server.membership.peer_requests import ANSWER_BYTES_MAX
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.state.v2store import V2Store

V2_INDEX_PATH: Final = "/members/v2-index"
# The index grows when a member publishes itself, so one difference proves nothing.
ATTEMPTS_MAX: Final = 3


class V2Agreement:
    """One comparison runs at a time, for all requests that wait."""

    def __init__(
        self,
        membership: ClusterMembership,
        v2store: V2Store,
        *,
        member_id: int,
        fetch: PeerFetch,
        wait_linearizable: Callable[[], Awaitable[object]],
        tasks: TaskOwner,
    ) -> None:
        self._membership = membership
        self._v2store = v2store
        self._member_id = member_id
        self._fetch = fetch
        self._wait_linearizable = wait_linearizable
        self._tasks = tasks
        self._is_agreed = False
        self._waiting: list[Callable[[EtcdError | None], None]] = []

    @property
    def is_needed(self) -> bool:
        return not self._is_agreed and self._membership.is_just_downgraded

    def compare(self, on_done: Callable[[EtcdError | None], None]) -> None:
        """`on_done` gets the reason for a refusal, or None, in a later turn."""
        self._waiting.append(on_done)
        if len(self._waiting) == 1:
            self._tasks.start(self._run())

    async def read_index(self) -> int:
        """Return this member's index, by a linearizable read. Raise EtcdError."""
        await self._wait_linearizable()
        return self._v2store.current_index

    async def _run(self) -> None:
        refusal: EtcdError | None = None
        try:
            await self._check()
            self._is_agreed = True
        except EtcdError as error:
            refusal = error
        waiting, self._waiting = self._waiting, []
        for on_done in waiting:
            on_done(refusal)

    async def _check(self) -> None:
        for _ in range(ATTEMPTS_MAX):
            members = self._membership.get_members()
            indexes = await asyncio.gather(*map(self._find_index, members))
            if len(set(indexes) - {None}) == 1 or not self.is_needed:
                return
        known = ((member, index) for member, index in zip(members, indexes, strict=True) if index is not None)
        raise _refusal(
            f"the members have different v2 indexes ({', '.join(f'{_name(each)}: {index}' for each, index in known)}); "
            "remove those that differ from the leader, and add them again without their data, learners with --learner"
        )

    async def _find_index(self, member: Member) -> int | None:
        """Return the index of a member; None if it does not report one. Raise EtcdError."""
        if member.id == self._member_id:
            return await self.read_index()
        for url in member.peer_urls:
            try:
                answer = await self._fetch(
                    url + V2_INDEX_PATH, timeout_seconds=ASK_SECONDS_MAX, body_bytes_max=ANSWER_BYTES_MAX
                )
            except OSError:
                continue
            if answer.status == 404:
                return None
            if answer.status == 200 and answer.body.isdigit():
                return int(answer.body)
        raise _refusal(f"member {_name(member)} has not reported its v2 index; start it, or remove it")


def _name(member: Member) -> str:
    return member.name or format_id(member.id)


def _refusal(reason: str) -> V2Unsupported:
    return V2Unsupported(f"etcdserver: v2 writes and quorum reads are refused after the downgrade, because {reason}")
