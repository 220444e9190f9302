"""The HTTP/1.1 server of the peer port: checks each request of a peer and selects its handler.

    mux = Mux(loop=loop, http2=grpc, http1=PeerServer(network, others=http_server))

A peer is identified by its headers alone, as in etcd; only TLS keeps strangers out. The checks come in etcd's order:
method, version, cluster; for streams also path, removed, known, and whether the request is addressed to this member.

Upstream: rafthttp/http.go.
"""

import time
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.base.log import log_warn
from etcdkit.storage.native_format import NATIVE_FORMAT
from etcdkit.transport.mux import ProtocolServer
from etcdkit.transport.peer.client import USER_AGENT
from etcdkit.transport.peer.connection import Handler, PeerConnection, RequestHead
from etcdkit.transport.peer.network import PeerNetwork
from etcdkit.transport.peer.pipeline import RAFT_PATH
from etcdkit.transport.peer.probe import PROBE_PATH, format_answer
from etcdkit.transport.peer.reception import Reception
from etcdkit.transport.peer.requests import (
    SNAPSHOTS_AT_ONCE_MAX,
    RaftPost,
    SnapshotUpload,
    StreamRequest,
    parse_id,
    sender_of,
)
from etcdkit.transport.peer.settings import FORMAT_HEADER
from etcdkit.transport.peer.snapshot_post import NATIVE_SNAPSHOT_PATH, SNAPSHOT_PATH
from etcdkit.transport.peer.stream_kind import STREAM_KINDS, StreamKind
from etcdkit.transport.peer.versions import Incompatible, check_compatible, min_cluster_version, server_version

CLUSTER_HEADER: Final = "X-Etcd-Cluster-Id"


class PeerServer:
    """A ProtocolServer for the mux of a peer listener; `others` serves all paths that are not raft's."""

    def __init__(self, network: PeerNetwork, *, others: ProtocolServer) -> None:
        self.network = network
        self.world = network.world
        self.reception = Reception(network)
        self.others = others
        self.connections: set[PeerConnection] = set()

    def connection(self) -> PeerConnection:
        """Return the protocol of a new connection."""
        return PeerConnection(self.world, self.connections, begin=self.begin, others=self.others)

    def connection_count(self) -> int:
        return len(self.connections) + self.others.connection_count()

    def abort(self) -> None:
        """Close every connection of this server at once; `others` are closed by their owner."""
        for connection in sorted(self.connections, key=id):
            connection.abort()

    def begin(self, request: RequestHead, connection: PeerConnection) -> Handler | None:
        """Return the request's handler, or None if it has been answered already."""
        if _is_from_browser(request):
            connection.answer(403, "Web pages may not send requests to this port.")
            return None
        if request.path == PROBE_PATH:
            connection.answer(200, format_answer(time.time()))
            return None
        method = "POST" if request.path in (RAFT_PATH, SNAPSHOT_PATH, NATIVE_SNAPSHOT_PATH) else "GET"
        if request.method != method:
            connection.answer(405, "Method Not Allowed", headers=[("Allow", method)])
            return None
        connection.own_headers = self._own_headers(method)
        incompatible = self._find_incompatible(request)
        if incompatible:
            connection.answer(412, incompatible)
            return None
        sender = self.reception.known(sender_of(request))
        self.world.runs_etcdkit[sender] = request.headers.get("user-agent") == USER_AGENT
        self.world.reads_native[sender] = request.headers.get(FORMAT_HEADER) == NATIVE_FORMAT
        if method == "GET":
            return self._begin_stream(request, connection)
        self._add_remote(request)
        if request.path == RAFT_PATH:
            return RaftPost(self.reception, connection, request)
        if self.reception.snapshot_count >= SNAPSHOTS_AT_ONCE_MAX:
            connection.answer(503, "too many snapshots are being received")
            return None
        return SnapshotUpload(self.reception, connection, request)

    # ---- checks of the sender

    def _own_headers(self, method: str) -> list[tuple[str, str]]:
        headers = [(CLUSTER_HEADER, format_id(self.world.identity.cluster_id))]
        if method == "GET":
            headers.append(("X-Server-Version", self.world.identity.server_version))
        return headers

    def _find_incompatible(self, request: RequestHead) -> str:
        """Return etcd's text for why this peer cannot be in our cluster; empty if it can."""
        try:
            check_compatible(self.world.identity, request.headers)
        except Incompatible as error:
            self._log("failed to check version compatibility", request, error=str(error))
            return "incompatible version"
        theirs = request.headers.get("x-etcd-cluster-id", "")
        if theirs != format_id(self.world.identity.cluster_id):
            self._log("request cluster ID mismatch", request, remote_peer_cluster_id=theirs)
            if urls := request.headers.get("x-peerurls", ""):
                self.world.receiver.on_foreign_call(urls.split(","))
            return "cluster ID mismatch"
        return ""

    def _add_remote(self, request: RequestHead) -> None:
        """Add the sender as a remote if the request carries its URLs."""
        sender, urls = sender_of(request), request.headers.get("x-peerurls", "")
        if sender and urls:
            self.network.add_remote(sender, urls.split(","))

    def _begin_stream(self, request: RequestHead, connection: PeerConnection) -> Handler | None:
        kind, name = _split_stream_path(request.path)
        if kind is None:
            connection.answer(404, "invalid path")
            return None
        member_id = parse_id(name)
        if member_id is None:
            self._log("failed to parse path into ID", request, path=request.path)
            connection.answer(404, "invalid from")
            return None
        if self.world.receiver.is_removed(member_id):
            self._log("rejected stream from remote peer because it was removed", request)
            connection.answer(410, b"")
            return None
        peer = self.network.find_peer(member_id)
        if peer is None:
            # An unknown member: either this member is behind, or the sender belongs to another cluster.
            self._add_remote(request)
            self._log("failed to find remote peer in cluster", request, remote_peer_id_from=name)
            connection.answer(404, "error sender not found")
            return None
        meant = request.headers.get("x-raft-to", "")
        if meant != self.world.own_id:
            self._log("ignored streaming request; ID mismatch", request, remote_peer_id_header=meant)
            connection.answer(412, "to field mismatch")
            return None
        peer.status.server_version = server_version(request.headers)
        connection.stream()
        return StreamRequest(connection, peer.attach(kind, connection))

    def _log(self, text: str, request: RequestHead, **fields: object) -> None:
        own = self.world.identity
        log_warn(
            self.world.log,
            text,
            local_member_id=self.world.own_id,
            local_member_cluster_id=format_id(own.cluster_id),
            local_member_server_version=own.server_version,
            local_member_server_minimum_cluster_version=own.min_cluster_version,
            remote_peer_server_name=request.headers.get("x-server-from", ""),
            remote_peer_server_version=server_version(request.headers),
            remote_peer_server_minimum_cluster_version=min_cluster_version(request.headers),
            **fields,
        )


def _is_from_browser(request: RequestHead) -> bool:
    """After DNS rebinding, a page's GET has no Origin, and could open a stream.

    Firefox lets a page replace User-Agent, but no browser lets it remove Accept-Language. No member sends these.
    """
    headers = request.headers
    return "origin" in headers or "accept-language" in headers or headers.get("user-agent", "").startswith("Mozilla/")


def _split_stream_path(path: str) -> tuple[StreamKind | None, str]:
    """Return the kind of stream and the rest of `/raft/stream/msgapp/<id>`."""
    for kind in STREAM_KINDS:
        if path.startswith(kind.path + "/"):
            rest = path[len(kind.path) + 1 :]
            return (None, "") if "/" in rest else (kind, rest)
    return None, ""
