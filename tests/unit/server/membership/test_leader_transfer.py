"""Leadership is handed over: on request, and before a stop."""

from pathlib import Path

import pytest

from etcdkit.base.errors import BadLeaderTransferee, NotLeader
from etcdkit.server.membership.leader_transfer import TimeoutLeaderTransfer
from etcdkit.state.members import Member
from tests.support.event_loop import run
from tests.unit.server.membership.cluster_double import learner, open_cluster, voter

THREE = [voter(1), voter(2), voter(3), learner(4)]


def test_a_voter_takes_over(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_cluster(tmp_path, THREE) as cluster:
            await cluster.leader_transfer.move_leader(3)

            assert cluster.transfers == [3] and cluster.leader_id == 3
            started, finished = cluster.log
            assert started == {
                "level": "info",
                "msg": "leadership transfer starting",
                "local-member-id": "1",
                "current-leader-member-id": "1",
                "transferee-member-id": "3",
            }
            assert finished.pop("took")
            assert finished == {
                "level": "info",
                "msg": "leadership transfer finished",
                "local-member-id": "1",
                "old-leader-member-id": "1",
                "new-leader-member-id": "3",
            }

    run(scenario())


@pytest.mark.parametrize("transferee", [0, 9, 4])
def test_only_a_voter_can(tmp_path: Path, transferee: int) -> None:
    async def scenario() -> None:
        async with open_cluster(tmp_path, THREE) as cluster:
            with pytest.raises(BadLeaderTransferee):
                await cluster.leader_transfer.move_leader(transferee)
            assert not cluster.transfers

    run(scenario())


def test_only_from_the_leader(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_cluster(tmp_path, THREE) as cluster:
            cluster.is_leader = False
            with pytest.raises(NotLeader):
                await cluster.leader_transfer.move_leader(9)

    run(scenario())


@pytest.mark.parametrize("is_clients_patience", [True, False])
def test_nobody_waits_for_ever(tmp_path: Path, is_clients_patience: bool) -> None:
    """The code on the wire is Unknown, as with every text that etcd does not map."""

    async def scenario() -> None:
        timeout_seconds = 1000.0 if is_clients_patience else 0.01
        async with open_cluster(tmp_path, THREE, timeout_seconds=timeout_seconds) as cluster:
            cluster.transfer_succeeds = False
            deadline = cluster.leader_transfer._loop.time() + 0.01 if is_clients_patience else None
            with pytest.raises(TimeoutLeaderTransfer) as caught:
                await cluster.leader_transfer.move_leader(2, deadline=deadline)

            expected = "etcdserver: request timed out, leader transfer took too long"
            assert (caught.value.code, caught.value.text) == (2, expected)

    run(scenario())


@pytest.mark.parametrize(
    ("members", "is_leader", "connected", "transfers", "message"),
    [
        (THREE, True, {2: 5.0, 3: 9.0, 4: 99.0}, [3], "leadership transfer finished"),
        (THREE, True, {2: 5.0}, [2], "leadership transfer finished"),
        (THREE, True, {4: 99.0}, [], "leadership transfer failed"),
        (THREE, False, {2: 5.0}, [], "skipped leadership transfer; local server is not leader"),
        (
            [voter(1), learner(4)],
            True,
            {4: 5.0},
            [],
            "skipped leadership transfer for single voting member cluster",
        ),
    ],
)
def test_a_leader_that_stops_leaves_the_longest_connected_voter_in_charge(
    tmp_path: Path,
    members: list[Member],
    is_leader: bool,
    connected: dict[int, float],
    transfers: list[int],
    message: str,
) -> None:
    async def scenario() -> None:
        async with open_cluster(tmp_path, members) as cluster:
            cluster.is_leader = is_leader
            cluster.connected = connected
            cluster.progress = dict.fromkeys(connected, 100)
            await cluster.leader_transfer.try_transfer_leadership()

            assert cluster.transfers == transfers and cluster.messages[-1] == message

    run(scenario())


@pytest.mark.parametrize(("hung", "transfers", "leader"), [(set(), [2], 2), ({2}, [2, 3], 3), ({2, 3}, [2, 3], 1)])
def test_voters_are_tried_in_the_order_of_their_logs(tmp_path, hung, transfers, leader):
    async def scenario():
        async with open_cluster(tmp_path, THREE) as cluster:
            cluster.connected, cluster.progress, cluster.hung = {2: 5.0, 3: 9.0}, {2: 100, 3: 40}, hung
            await cluster.leader_transfer.hand_over()

            assert (cluster.transfers, cluster.leader_id) == (transfers, leader)

    run(scenario())


def test_a_transfer_that_fails_does_not_hold_up_the_stop(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_cluster(tmp_path, THREE, timeout_seconds=0.01) as cluster:
            cluster.transfer_succeeds = False
            cluster.connected = {2: 60.0}
            cluster.progress = {2: 100}
            await cluster.leader_transfer.try_transfer_leadership()

            assert cluster.log[-1] == {
                "level": "warn",
                "msg": "leadership transfer failed",
                "local-member-id": "1",
                "error": "etcdserver: request timed out, leader transfer took too long",
            }

    run(scenario())
