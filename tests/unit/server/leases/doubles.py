"""A primary lessor, and a stand-in for a member's view of its cluster."""

from etcdkit.server.leases.checkpoints import Checkpoints
from etcdkit.server.leases.primary import LeasePrimary

BRIEF_SECONDS = 0.3
LONG_SECONDS = 15.0


def make_primary(lessor, leadership_check, apply_wait, clock):
    """For leases without checkpoints: nothing can be proposed."""
    checkpoints = Checkpoints(lessor, propose=None, clock=clock, tasks=None)
    return LeasePrimary(lessor, leadership_check, apply_wait, checkpoints, clock)


class View:
    """Who leads is what the test says."""

    def __init__(self) -> None:
        self.is_leader = False
        self.leader_id = 0
        self.urls: list[str] = []
        self.term = 5
        self.committed_index = 0
        self.applied_index = 0

    def leader_peer_urls(self) -> list[str]:
        return self.urls
