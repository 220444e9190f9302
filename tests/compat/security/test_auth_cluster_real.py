"""Authentication in a mixed cluster: real members and ours apply the same entries alike, whoever proposed them."""

from pathlib import Path

import pytest

from etcdkit.pb import rpc_pb2 as pb
from tests.support.compat.auth_operations import Player, Seen, Step, generate
from tests.support.compat.both import path_of
from tests.support.harness_cluster import HarnessMember, start_etcd_cluster
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)

STEPS = 300


def root_of(member: HarnessMember) -> Player:
    player = Player(member.endpoint)
    player.log_in(b"root")
    return player


def state_of(player: Player) -> tuple[int, int, bytes]:
    """Return what a member holds, once it has applied everything."""
    metadata = player.metadata(b"root")
    player.channel.unary(path_of("KV/Range"), pb.RangeRequest(key=b"a").SerializeToString(), PATIENCE_SECONDS, metadata)
    answer = player.channel.unary(path_of("Maintenance/Hash"), b"", PATIENCE_SECONDS, metadata)
    keys = player.channel.unary(path_of("Maintenance/HashKV"), b"", PATIENCE_SECONDS, metadata)
    status = player.channel.unary(path_of("Auth/AuthStatus"), b"", PATIENCE_SECONDS, metadata)
    hashed = pb.HashKVResponse.FromString(keys)
    described = pb.AuthStatusResponse.FromString(status)
    described.ClearField("header")
    return pb.HashResponse.FromString(answer).hash, hashed.hash, described.SerializeToString()


@pytest.mark.parametrize("seed", [3])
def test_a_mixed_cluster_stays_one(tmp_path: Path, seed: int) -> None:
    """m0 is real, m1 and m2 take turns; each step goes to another member, with the token of whichever gave it."""
    real = go_etcd("3.5.37") / "etcd"  # Hash of 3.5.1 lacks the client URLs
    with start_etcd_cluster(tmp_path, 3, binaries=[real] * 3, flags=("--bcrypt-cost=4",)) as cluster:
        cluster.members[1].restart(binary=ours_binary("etcd"))
        cluster.members[2].restart(binary=ours_binary("etcd"))
        players = [Player(member.endpoint) for member in cluster.members]
        for player in players[1:]:
            player.tokens = players[0].tokens
        seen: list[Seen] = [players[n % 3].play(step) for n, step in enumerate(generate(seed, STEPS))]
        assert sum(answer.code == 0 for answer in seen) > STEPS / 4

        on = [
            Step(b"", "Auth/UserAdd", pb.AuthUserAddRequest(name=b"root", password=b"root")),
            Step(b"", "Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user=b"root", role=b"root")),
            Step(b"", "Auth/AuthEnable", pb.AuthEnableRequest()),
        ]
        for step in on:
            players[1].play(step)
        for issuer in players:
            issuer.log_in(b"root")
            read = Step(b"root", "KV/Range", pb.RangeRequest(key=b"a"))
            assert [player.play(read).text for player in players] == [""] * 3, "each takes the others' tokens"
        for player in players:
            player.close()
        states = []
        for member in cluster.members:
            player = root_of(member)
            states.append(state_of(player))
            player.close()
        assert states[0] == states[1] == states[2]

        cluster.members[1].restart()
        player = root_of(cluster.members[1])
        assert state_of(player) == states[0], "a restart keeps everything"
        player.close()
