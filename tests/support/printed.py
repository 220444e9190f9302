"""Repeats a command of etcdctl at one member, until it prints what a test expects."""

from tests.support.harness_cluster import HarnessMember, RunningCluster
from tests.support.patience import wait_until


def wait_printed(cluster: RunningCluster, member: HarnessMember, printed: str, *arguments: str) -> None:
    """Wait until the real etcdctl prints just this."""
    wait_until(
        lambda: cluster.ctl(*arguments, at=member) == printed,
        lambda: f"{printed!r} from {member.name}:\n{member.running.log_tail()}",
        ignoring=RuntimeError,
    )
