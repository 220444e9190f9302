"""/v2/stats: statistics of a member (self), of its tree (store) and, on the leader, of its followers (leader).

    GET only; each response is a JSON object

The latency of a follower is the round trip of a probe, in milliseconds. etcd's value is the time to write a message,
which does not depend on the follower.

Upstream: etcdserver/api/v2http/client.go (statsHandler), etcdserver/api/v2stats.
"""

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from etcdkit.api.ops.responses import NOT_FOUND_TEXT
from etcdkit.api.v2.exchange import JSON_FIELD, HttpResponse, message_response, method_refusal, text_refusal
from etcdkit.api.v2.leader_since import LeaderSince
from etcdkit.base.go.duration import format_nanoseconds
from etcdkit.base.ids import format_id
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.state.members import ClusterMembership
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.codec import encode_stats, encode_time
from etcdkit.transport.http1.plain import HttpRequest
from etcdkit.transport.peer import PeerNetwork

STATS_PATH: Final = "/v2/stats/"


class StatsHandler:
    """The statistics of one member."""

    def __init__(
        self,
        member: RaftNode,
        membership: ClusterMembership,
        v2store: V2Store,
        network: PeerNetwork,
        leader_since: LeaderSince,
        wall_ns: Callable[[], int],
    ) -> None:
        self._raft = member
        self._membership = membership
        self._v2store = v2store
        self._network = network
        self._leader_since = leader_since
        self._wall_ns = wall_ns

    async def handle(self, request: HttpRequest) -> HttpResponse:
        """Answer a request below /v2/stats/."""
        name = request.path.removeprefix(STATS_PATH)
        if name not in ("self", "store", "leader"):
            return text_refusal(404, NOT_FOUND_TEXT)
        if request.method != "GET":
            return method_refusal("GET")
        if name == "store":
            stats = replace(self._v2store.stats, watchers=self._v2store.watchers.count)
            return HttpResponse(200, JSON_FIELD, encode_stats(stats).encode())
        if name == "self":
            return _json_response(self._describe_self())
        if not self._raft.is_leader:
            return message_response(403, "not current leader")
        return _json_response(self._describe_followers())

    def _describe_self(self) -> dict[str, object]:
        counters = self._network.metrics()
        myself = self._membership.find_member(self._raft.id)
        return {
            "name": myself.name if myself is not None else "",
            "id": format_id(self._raft.id),
            "state": "StateLeader" if self._raft.is_leader else "StateFollower",
            "startTime": encode_time(self._leader_since.started_ns),
            "leaderInfo": {
                "leader": format_id(self._raft.leader_id),
                "uptime": format_nanoseconds(self._wall_ns() - self._leader_since.led_since_ns),
                "startTime": encode_time(self._leader_since.led_since_ns),
            },
            "recvAppendRequestCnt": counters.received_appends,
            "sendAppendRequestCnt": sum(each.sent_appends for each in counters.traffic.values()),
        }

    def _describe_followers(self) -> dict[str, object]:
        followers = {format_id(member_id): self._describe_follower(member_id) for member_id in self._network.peer_ids()}
        return {"leader": format_id(self._raft.id), "followers": followers}

    def _describe_follower(self, member_id: int) -> dict[str, object]:
        counters = self._network.metrics()
        trips = counters.round_trip_summaries[member_id]
        return {
            "latency": {
                "current": trips.last * 1000,
                "average": trips.average() * 1000,
                "standardDeviation": trips.standard_deviation() * 1000,
                "minimum": trips.minimum * 1000,
                "maximum": trips.maximum * 1000,
            },
            "counts": {"fail": counters.sent_failures[member_id], "success": counters.traffic[member_id].sent_appends},
        }


def _json_response(value: object) -> HttpResponse:
    return HttpResponse(200, JSON_FIELD, json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode())
