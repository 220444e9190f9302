"""The peer network: knows all other members and sends raft messages to them.

    network = PeerNetwork(loop=loop, identity=identity, receiver=member, snap_directory=..., logger=log, rng=rng)
    network.add_peer(member_id, urls)
    network.send(messages)
    await network.close()

Rules
  * Everything runs on the loop's thread. Only `close` waits, and no call raises because of the network.
  * A message that cannot be sent is dropped and reported: raft sends again, with up-to-date content.
  * Nothing is sent to unknown members. An unknown member that sends requests here with its URLs becomes a remote: a
    member that is behind can then get help from members that it does not know yet.

Appends and proposals have a stream of their own, so heartbeats never wait behind bulk data. Without a stream, messages
are posted one by one.

Upstream: rafthttp/transport.go.
"""

import asyncio
import logging
import random
from collections.abc import Callable, Sequence
from typing import Final

from etcdkit.base.go.urls import UrlError
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_debug, log_info, log_warn
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import NO_MEMBER
from etcdkit.transport.peer.counters import PeerCounters
from etcdkit.transport.peer.message_filter import MessageFilter
from etcdkit.transport.peer.peer import Peer, Remote, group_by_member
from etcdkit.transport.peer.receiver import Receiver
from etcdkit.transport.peer.settings import PeerIdentity, Timeouts
from etcdkit.transport.peer.snapshot_post import SnapshotDatabase
from etcdkit.transport.peer.world import World
from etcdkit.transport.tls import TlsClient

# Remotes come from unverified headers; a cluster has seven members, seldom more.
REMOTES_MAX: Final = 32
REMOTE_URLS_MAX: Final = 16


class PeerNetwork:
    """All connections to other members; see the top of the file."""

    def __init__(
        self,
        *,
        loop: asyncio.AbstractEventLoop,
        identity: PeerIdentity,
        receiver: Receiver,
        snap_directory: str,
        logger: logging.Logger,
        rng: random.Random,
        timeouts: Timeouts | None = None,
        tls: TlsClient | None = None,
        on_failure: Callable[[BaseException], None] | None = None,
    ) -> None:
        """`on_failure` is called with unexpected exceptions, such as a receiver that raises in one of the tasks."""
        self._tasks = TaskOwner(on_failure or _to_loop(loop))
        self.world = World(
            loop=loop,
            identity=identity,
            timeouts=timeouts or Timeouts(),
            receiver=receiver,
            tls=tls,
            counters=PeerCounters(),
            log=logger,
            rng=rng,
            tasks=self._tasks,
            snap_directory=snap_directory,
        )
        self.message_filter = MessageFilter(self.world)
        self._peers: dict[int, Peer] = {}
        self._remotes: dict[int, Remote] = {}  # Invariant: at most REMOTES_MAX, none of them a peer.
        self._is_closed = False

    # ---- peers and remotes

    def add_peer(self, member_id: int, urls: Sequence[str]) -> None:
        """Add a member of the cluster and keep streams to and from it open. Does nothing if it is known already.

        Raise UrlError.
        """
        if self._is_closed or member_id in self._peers or member_id == self.world.identity.member_id:
            return
        peer = Peer(member_id, urls, world=self.world, message_filter=self.message_filter)
        self._remove_remote(member_id)
        self._peers[member_id] = peer
        log_info(
            self.world.log,
            "added remote peer",
            local_member_id=self.world.own_id,
            remote_peer_id=format_id(member_id),
            remote_peer_urls=list(urls),
        )

    def update_peer(self, member_id: int, urls: Sequence[str]) -> None:
        """Use other URLs for a peer from now on. Raise UrlError."""
        peer = self._peers.get(member_id)
        if peer is None:
            return
        peer.update(urls)
        log_info(
            self.world.log,
            "updated remote peer",
            local_member_id=self.world.own_id,
            updated_remote_peer_id=format_id(member_id),
            updated_remote_peer_urls=list(urls),
        )

    def remove_peer(self, member_id: int) -> None:
        """Remove a member and close its connections."""
        self._remove_remote(member_id)
        peer = self._peers.pop(member_id, None)
        if peer is None:
            return
        peer.close()
        log_info(
            self.world.log,
            "removed remote peer",
            local_member_id=self.world.own_id,
            removed_remote_peer_id=format_id(member_id),
        )

    def remove_all_peers(self) -> None:
        for member_id in sorted(self._peers):
            self.remove_peer(member_id)

    def add_remote(self, member_id: int, urls: Sequence[str]) -> None:
        """Add a member that may not be in our configuration yet: it only gets single posts. Bad URLs are logged."""
        if self._is_closed or member_id in (self.world.identity.member_id, NO_MEMBER):
            return
        if member_id in self._peers or member_id in self._remotes:
            return
        if len(self._remotes) >= REMOTES_MAX or len(urls) > REMOTE_URLS_MAX:
            log_warn(self.world.log, "ignored new remote peer", remote_peer_id=format_id(member_id))
            return
        try:
            self._remotes[member_id] = Remote(member_id, urls, world=self.world)
        except UrlError as error:
            log_warn(self.world.log, "ignored new remote peer", remote_peer_id=format_id(member_id), error=str(error))
            return
        log_info(
            self.world.log,
            "added new remote peer",
            local_member_id=self.world.own_id,
            remote_peer_id=format_id(member_id),
            remote_peer_urls=list(urls),
        )

    def find_peer(self, member_id: int) -> Peer | None:
        return self._peers.get(member_id)

    def knows(self, member_id: int) -> bool:
        """Return whether that member is a peer or a remote."""
        return member_id in self._peers or member_id in self._remotes

    def peer_ids(self) -> list[int]:
        return sorted(self._peers)

    # ---- sending

    def send(self, messages: Sequence[Message]) -> None:
        """Send the messages without waiting. Lost messages raise nothing: their members are reported unreachable."""
        for member_id, its_messages in group_by_member(messages).items():
            target = self._peers.get(member_id) or self._remotes.get(member_id)
            if target is not None:
                target.send(its_messages)
            elif member_id != NO_MEMBER:
                self.world.report_unsent(its_messages)
                log_debug(
                    self.world.log,
                    "ignored message send request; unknown remote peer target",
                    unknown_target_peer_id=format_id(member_id),
                )

    def send_snapshot(
        self, message: Message, database: SnapshotDatabase, on_done: Callable[[bool], None] | None = None
    ) -> None:
        """Post a MsgSnap with its database. `on_done(ok)` is called when that is no longer needed."""
        target = self._peers.get(message.to) or self._remotes.get(message.to)
        if target is not None:
            target.send_snapshot(message, database, on_done)
            return
        self.world.receiver.report_snapshot(message.to, False)
        if on_done is not None:
            on_done(False)

    # ---- state of the peers

    def active_since(self, member_id: int) -> float | None:
        """Return the loop time since when the peer is reachable, None while it is not."""
        peer = self._peers.get(member_id)
        return peer.status.since if peer is not None else None

    def server_version(self, member_id: int) -> str | None:
        """Return a peer's version, see `PeerStatus`; "" if it is no peer."""
        peer = self._peers.get(member_id)
        return "" if peer is None else peer.status.server_version

    def reads_native(self, member_id: int) -> bool:
        """Return whether a member has announced that it reads our store's own format."""
        return self.world.reads_native.get(member_id, False)

    def runs_etcdkit(self, member_id: int) -> bool:
        """Return whether the last request of a member, also of a removed one, came from etcdkit. False if unknown."""
        return self.world.runs_etcdkit.get(member_id, False)

    def is_active(self, member_id: int) -> bool:
        return self.active_since(member_id) is not None

    def metrics(self) -> PeerCounters:
        """Return the live counters; see their class."""
        return self.world.counters

    async def close(self) -> None:
        """Close all connections to other members and wait until every task has ended."""
        self._is_closed = True
        self.remove_all_peers()
        for member_id in sorted(self._remotes):
            self._remove_remote(member_id)
        await self._tasks.close()

    def _remove_remote(self, member_id: int) -> None:
        remote = self._remotes.pop(member_id, None)
        if remote is not None:
            remote.close()


def _to_loop(loop: asyncio.AbstractEventLoop) -> Callable[[BaseException], None]:
    def report(error: BaseException) -> None:
        loop.call_exception_handler({"message": "the peer transport failed", "exception": error})

    return report
