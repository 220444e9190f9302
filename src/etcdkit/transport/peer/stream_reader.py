"""Stream reader: opens one kind of stream to a peer and reads the messages from its endless answer.

    dial --200--> read frames until the connection is lost or silent for the read timeout --> wait 100 ms --> dial

A peer that answers 410 reports that this member was removed from the cluster. All other refusals may be temporary: the
peer does not know this member yet, has another version, or is being replaced.

Upstream: rafthttp/stream.go, streamReader.
"""

import asyncio
from typing import Final

from etcdkit.base.go.urls import Url
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.transport.http1.client_connection import ClientConnection
from etcdkit.transport.peer.client import (
    PeerFailure,
    RefusedAsRemoved,
    dial,
    request_head,
)
from etcdkit.transport.peer.down_check import DownCheck
from etcdkit.transport.peer.message_filter import MessageFilter
from etcdkit.transport.peer.status import PeerStatus
from etcdkit.transport.peer.stream_body import StreamBody
from etcdkit.transport.peer.stream_kind import StreamKind
from etcdkit.transport.peer.urls import UrlPicker
from etcdkit.transport.peer.world import World

# The texts of a 412 answer, and etcd's wording for them in the log.
_MISMATCHES: Final = {
    "incompatible version": "server version incompatibility",
    "cluster ID mismatch": "cluster ID mismatch",
}
OTHER_CLUSTER: Final = (
    "this peer is in another cluster. After a restore, that means that the two members have different data or flags, "
    "or that one has missed it: restore all members with one release, from the same snapshot, with the same "
    "--bump-revision, --initial-cluster and token. If a cluster was bootstrapped while volumes were missing, choose "
    "the data to keep: restart each member on its data directory of that cluster, and replace one that has none, with "
    "`etcdctl member remove` and `member add`"
)


class StreamReader:
    """One kind of stream from one peer; see the top of the file."""

    def __init__(
        self,
        kind: StreamKind,
        member_id: int,
        *,
        world: World,
        picker: UrlPicker,
        status: PeerStatus,
        down_check: DownCheck,
        message_filter: MessageFilter,
    ) -> None:
        self.kind = kind
        self._member_id = member_id
        self._world = world
        self._picker = picker
        self._status = status
        self._down_check = down_check
        self._message_filter = message_filter
        self._explained_id = ""  # of the last foreign cluster that was logged with OTHER_CLUSTER
        self._path = f"{kind.path}/{world.own_id}"
        self._log_info("started stream reader with remote peer")
        self._task = world.start(self._run())

    def close(self) -> None:
        self._task.cancel()
        self._log_info("stopped stream reader with remote peer")

    async def _run(self) -> None:
        while True:
            await self._read_once()
            await asyncio.sleep(self._world.timeouts.redial_seconds)

    async def _read_once(self) -> None:
        """Dial, then read until the stream ends."""
        url = self._picker.pick()
        connection: ClientConnection | None = None
        try:
            connection = await dial(self._world, url)
            body = StreamBody(self.kind, self._member_id, world=self._world, message_filter=self._message_filter)
            headers = [("X-Raft-To", format_id(self._member_id))]
            connection.ask(request_head(self._world, url, "GET", self._path, headers), body)
            await self._wait_attached(body)
        except (PeerFailure, OSError) as error:
            self._dial_failed(error, url)
        else:
            self._status.server_version = body.headers.get("x-server-version", "")
            self._status.activate()
            self._log_info("established TCP streaming connection with remote peer")
            self._down_check.on_stream_opened()
            self._lost(await self._wait_lost(body))
            self._down_check.on_stream_closed()
        finally:
            if connection is not None:
                connection.close()

    async def _wait_attached(self, body: StreamBody) -> None:
        """Return when the peer has started the stream. Raise PeerFailure if it refuses."""
        try:
            async with asyncio.timeout(self._world.timeouts.answer_seconds):
                await body.attached
                if body.status == 200:
                    return
                # The answer's text gives the reason.
                error = await body.lost
        except TimeoutError:
            raise PeerFailure("i/o timeout while waiting for the stream") from None
        if body.status == 0 or not isinstance(error, EOFError):
            raise PeerFailure(str(error))
        self._log_mismatch(body)
        raise self._refusal(body)

    async def _wait_lost(self, body: StreamBody) -> Exception:
        """Return why the stream ended; a silent stream ends after the read timeout."""
        timeout = self._world.timeouts.read_seconds
        while True:
            patience = body.heard_at + timeout - self._world.loop.time()
            if patience <= 0:
                return PeerFailure("i/o timeout")
            done, _ = await asyncio.wait((body.lost,), timeout=patience)
            if done:
                return body.lost.result()

    def _lost(self, error: Exception) -> None:
        log_warn(self._world.log, "lost TCP streaming connection with remote peer", **self._fields(), error=str(error))
        self._world.counters.received_failures[self._member_id] += 1
        # A regular end means a restart or a newer connection: the next dial shows whether the peer is reachable.
        if not isinstance(error, EOFError):
            self._status.deactivate("read", self.kind.name, error)

    def _dial_failed(self, error: Exception, url: Url) -> None:
        # Another member may have this URL now: try the next one.
        self._picker.unreachable(url)
        self._status.server_version = self._status.server_version or ""
        self._status.deactivate("dial", self.kind.name, error)
        if isinstance(error, RefusedAsRemoved):
            self._world.receiver.on_removed_here()

    def _log_mismatch(self, body: StreamBody) -> None:
        reason = _MISMATCHES.get(body.refusal_text)
        if body.status == 412 and reason:
            log_warn(
                self._world.log,
                f"request sent was ignored by remote peer due to {reason}",
                remote_peer_id=format_id(self._member_id),
                remote_peer_cluster_id=body.headers.get("x-etcd-cluster-id", ""),
                local_member_id=self._world.own_id,
                local_member_cluster_id=format_id(self._world.identity.cluster_id),
                error=body.refusal_text,
            )
        theirs = body.headers.get("x-etcd-cluster-id", "")
        if body.refusal_text == "cluster ID mismatch" and theirs != self._explained_id:
            self._explained_id = theirs
            log_warn(self._world.log, OTHER_CLUSTER, **self._fields(), remote_peer_cluster_id=theirs)

    def _log_info(self, text: str) -> None:
        log_info(self._world.log, text, **self._fields())

    def _fields(self) -> dict[str, object]:
        return {
            "stream_reader_type": self.kind.name,
            "local_member_id": self._world.own_id,
            "remote_peer_id": format_id(self._member_id),
        }

    def _refusal(self, body: StreamBody) -> PeerFailure:
        """Return the failure that an answer other than 200 means."""
        if body.status == 410:
            return RefusedAsRemoved()
        if body.status == 404:
            return PeerFailure(f"peer {format_id(self._member_id)} failed to find local node {self._world.own_id}")
        if body.status == 412:
            return PeerFailure(body.refusal_text or "precondition failed")
        return PeerFailure(f"unhandled http status {body.status}")
