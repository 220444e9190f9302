"""The end of a downgrade: when all members know the target as the cluster's version, the leader cancels it."""

from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from etcdkit.base.errors import EtcdError, Timeout
from etcdkit.server.membership.downgrade import Downgrades
from etcdkit.server.membership.downgrade_monitor import DowngradeMonitor
from etcdkit.state.members import Member
from tests.support.event_loop import run
from tests.unit.log_lines import Lines, logger_with
from tests.unit.server.membership.applied_log import Log
from tests.unit.server.membership.cluster_double import ClusterDouble, learner, open_cluster, voter

MEMBERS = [voter(1), voter(2), learner(3)]


def monitor_of(cluster: ClusterDouble, log: Log, versions: Mapping[int, str | None], lines: Lines) -> DowngradeMonitor:
    async def ask(members: Sequence[Member]) -> Mapping[int, str | None]:
        assert [member.id for member in members] == [2, 3]
        return versions

    logger = logger_with(lines)
    return DowngradeMonitor(
        Downgrades(log, cluster.membership, logger),
        raft=cluster,
        membership=cluster.membership,
        ask_versions=ask,
        member_id=1,
        check_seconds=1.0,
        log=logger,
    )


@pytest.mark.parametrize(
    ("own", "versions", "is_done"),
    [
        ("3.4.0", {2: "3.4.0", 3: "3.4.0"}, True),
        ("3.5.0", {2: "3.4.0", 3: "3.4.0"}, False),
        ("3.4.0", {2: "3.4.0", 3: "3.5.0"}, False),
        ("3.4.0", {2: "3.4.0", 3: None}, False),
        ("3.4.0", {2: "not_decided", 3: "3.4.0"}, False),
    ],
)
def test_when_it_is_done(tmp_path: Path, own: str, versions: Mapping[int, str | None], is_done: bool) -> None:
    async def scenario() -> None:
        async with open_cluster(tmp_path, MEMBERS) as cluster:
            cluster.is_leader = True
            log, lines = Log(cluster), Lines()
            monitor = monitor_of(cluster, log, versions, lines)
            await monitor.look()
            assert log.proposed == []  # there is none

            cluster.membership.set_downgrade("3.4.0", mirror=True)
            cluster.membership.version = (
                own  # a member of ours dies of 3.4.0 in the log; what it asks others is all that counts
            )
            cluster.is_leader = False
            await monitor.look()
            assert log.proposed == []
            cluster.is_leader = True
            await monitor.look()
            assert log.proposed == ([(False, b"")] if is_done else [])
            assert ("the cluster has been downgraded" in [line["msg"] for line in lines.lines]) == is_done

    run(scenario())


def test_a_cancellation_that_fails_is_told_and_tried_again(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_cluster(tmp_path, MEMBERS) as cluster:
            cluster.is_leader = True
            log, lines = Log(cluster), Lines()
            monitor = monitor_of(cluster, log, {2: "3.4.0", 3: "3.4.0"}, lines)
            cluster.membership.set_downgrade("3.4.0", mirror=True)
            cluster.membership.version = "3.4.0"
            failure: EtcdError = Timeout()
            log.failure = failure
            await monitor.look()
            assert (
                "failed to cancel downgrade" in [line["msg"] for line in lines.lines]
                and cluster.membership.downgrade_target
            )
            log.failure = None
            await monitor.look()
            assert not cluster.membership.downgrade_target

    run(scenario())
