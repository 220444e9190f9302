"""A stand-in for the log, which applies changes of the cluster version."""

from typing import Any

from etcdkit.base.errors import EtcdError
from etcdkit.state.apply.membership import apply_request
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import AuthInfo
from tests.unit.server.membership.cluster_double import ClusterDouble


class Log:
    """What is proposed is applied at once; what others have decided is known after a read only."""

    def __init__(self, cluster: ClusterDouble) -> None:
        self.cluster = cluster
        self.proposed: list[tuple[bool, bytes]] = []
        self.decided_elsewhere = ""
        self.failure: EtcdError | None = None

    async def wait_linearizable(self) -> object:
        if self.failure is not None:
            raise self.failure
        if self.decided_elsewhere:
            self.cluster.membership.set_downgrade(self.decided_elsewhere, mirror=True)
        return None

    async def call(self, kind: int, request: Any, auth_info: AuthInfo | None = None) -> object:
        self.proposed.append((request.enabled, request.ver))
        apply_request(self.cluster.membership, kind, request, mirror=True)
        assert kind == kinds.DOWNGRADE_INFO_SET
        return None
