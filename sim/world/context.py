"""The context of a run: what all simulated processes share."""

from collections.abc import Callable
from dataclasses import dataclass

from etcdkit.pb import rpc_pb2
from etcdkit.state.apply.applier import Result
from sim.checks.agreement import SharedHistory
from sim.faults.cues import Cues
from sim.faults.planted import Faults
from sim.settings import Settings
from sim.trace import Trace
from sim.world.clock import Schedule
from sim.world.http import HttpNetwork
from sim.world.network import Network


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    schedule: Schedule
    network: Network
    http: HttpNetwork
    history: SharedHistory
    trace: Trace
    cues: Cues
    settings: Settings
    faults: Faults
    behave_as: dict[int, str]  # the flag by member, at 0 that of all others; `auto` if it is missing
    announced: dict[int, str]  # the version of each member's last process
    on_result: Callable[[int, Result], None]  # (operation number, result for its client)
    on_watch: Callable[[int, rpc_pb2.WatchResponse], None]  # (stream number in the cluster, one response)

    @property
    def is_chaos(self) -> bool:
        """Whether the first phase of the run goes on."""
        return self.schedule.now < self.settings.chaos_seconds
