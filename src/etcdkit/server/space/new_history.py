"""Finds out whether the cluster's history is new: whether it began with a release whose space guard is on by default.

Upstream and releases up to 2.0.0 promise to keep all history, so the default must not drop any that they have stored.

Rules
  * A founder, or a restored member, decides when it first publishes itself: the history is new if there is none yet.
    No client can write through a member before that, so at least the first of them sees none.
  * Each other member asks its peers, until one says yes, or all have answered. So a new member inherits the mark.
  * In all other cases the history counts as old.
"""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.server.environment import Environment
from etcdkit.server.membership.url_race import UrlRace
from etcdkit.state.members import Member
from etcdkit.state.mvcc.store import Store

# The response is the cluster's ID if its history is new, and otherwise empty.
NEW_HISTORY_PATH: Final = "/members/new-history"
ANSWER_BYTES_MAX: Final = 4096
ASK_SECONDS: Final = 5.0


class NewHistory:
    def __init__(self, environment: Environment, store: Store, *, member_id: int, cluster_id: int) -> None:
        self._keeper = environment.space_record
        self._fetch = environment.fetch
        self._store = store
        self._answered = {member_id}
        self._yes = format_id(cluster_id).encode()
        self.has_asked = False  # each peer was asked at least once

    @property
    def is_new(self) -> bool:
        return self._keeper.record.is_history_new

    @property
    def answer(self) -> bytes:
        """The response to a peer that asks."""
        return self._yes if self.is_new else b""

    def on_cluster_began(self) -> None:
        """This founder or restored member has published itself for the first time."""
        if self._store.current_revision == max(1, self._store.compact_revision):
            self._mark()

    async def inherit(self, get_members: Callable[[], Sequence[Member]]) -> None:
        """Ask the other members until the answer is known. Call it once this member has published itself."""
        while not self.is_new:
            await self.ask(get_members())
            self.has_asked = True
            if self.is_new or all(member.id in self._answered for member in get_members()):
                return
            await asyncio.sleep(ASK_SECONDS)

    async def ask(self, members: Sequence[Member]) -> None:
        """Ask those of the members that have not answered yet."""
        await asyncio.gather(*(self._ask_member(member) for member in members if member.id not in self._answered))

    async def _ask_member(self, member: Member) -> None:
        is_new = await UrlRace().ask(member.peer_urls, self._ask_url)
        if is_new is not None:
            self._answered.add(member.id)
        if is_new:
            self._mark()

    async def _ask_url(self, url: str) -> bool | None:
        """Return None if the member does not tell yet. Upstream and earlier releases lack the path."""
        try:
            answer = await self._fetch(
                url + NEW_HISTORY_PATH, timeout_seconds=ASK_SECONDS, body_bytes_max=ANSWER_BYTES_MAX
            )
        except OSError:
            return None
        return answer.body == self._yes if answer.status in (200, 404) else None

    def _mark(self) -> None:
        if not self.is_new:
            self._keeper.save(replace(self._keeper.record, is_history_new=True))
