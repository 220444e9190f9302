"""A server's state for /health, /metrics and the other operations endpoints. Implements `api.ops.source.OpsSource`."""

from collections.abc import Callable, Mapping, Sequence

from etcdkit.api.ops.source import RaisedAlarm
from etcdkit.api.traffic.traffic import Traffic
from etcdkit.base.errors import Stopped
from etcdkit.base.ids import format_id
from etcdkit.embed.traffic import refresh_traffic
from etcdkit.server.metrics.families import FAMILIES
from etcdkit.server.metrics.readers import refresh
from etcdkit.server.metrics.source import HealthCounts
from etcdkit.server.metrics.text_format import MetricsPage, build_family
from etcdkit.server.server import Server
from etcdkit.state.alarm import name_alarm


class ServerOps:
    """The operations view of one server."""

    def __init__(
        self,
        server: Server,
        traffic: Traffic | None = None,
        is_serving: Callable[[], bool] = lambda: True,
        is_starting: Callable[[], bool] = lambda: False,
    ) -> None:
        self.is_starting = is_starting
        self._is_serving = is_serving
        self._traffic = traffic
        self._server = server
        self._page = MetricsPage()

    @property
    def health(self) -> HealthCounts:
        return self._server.metrics.health

    def versions(self) -> Mapping[str, str]:
        return self._server.membership.describe_versions(is_replaying=self._server.replay.is_running)

    def wait_reason(self) -> str:
        return ""

    def alarms(self) -> Sequence[RaisedAlarm]:
        return [
            RaisedAlarm(alarm.memberID, name_alarm(alarm.alarm)) for alarm in self._server.state.alarms.list_alarms()
        ]

    def leader_id(self) -> int:
        return self._server.raft.leader_id

    def is_learner(self) -> bool:
        myself = self._server.membership.find_member(self._server.member_id)
        return myself is not None and myself.is_learner

    async def check_read(self, *, serializable: bool) -> None:
        if serializable:
            self._server.store.get(b"\0")
        elif not self._is_serving():
            raise Stopped  # a member that drains is alive, but not ready
        else:
            await self._server.service.wait_linearizable()

    def metrics_text(self) -> bytes:
        server = self._server
        if self._traffic is not None:
            refresh_traffic(server.metrics, self._traffic)
        refresh(server)
        return self._page.text(build_family(f.name, f.kind, f.help, f.read(server), f.labels) for f in FAMILIES)

    def raft_status(self) -> Mapping[str, object]:
        member = self._server.raft
        return {
            "id": format_id(self._server.member_id),
            "term": member.term,
            "commit": member.committed_index,
            "applied": member.applied_index,
            "lead": format_id(member.leader_id),
            "raftState": "StateLeader" if member.is_leader else "StateFollower",
        }
