"""Clusters whose members speak TLS with each other: of ours alone, and with the real 3.5.1 among them."""

import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.support.certificates import SELF_SIGNED, Authority, Pair, Tls, make_tls
from tests.support.harness_cluster import STEADY_FLAG, HarnessMember, RunningCluster, start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.printed import wait_printed
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)


def start(folder: Path, whose: Sequence[str], tls: Tls, flags: Sequence[str] = ()) -> RunningCluster:
    binaries = [ours_binary("etcd") if each == "ours" else reference_binary("etcd") for each in whose]
    return start_etcd_cluster(folder, len(whose), binaries=binaries, flags=flags, tls=tls)


def peer_rules(tls: Tls, folder: Path, revoked: Sequence[Pair] = ()) -> list[str]:
    return ["--peer-cert-allowed-cn=member", f"--peer-crl-file={tls.authority.revoke(folder / 'crl.pem', revoked)}"]


def exercise(cluster: RunningCluster) -> None:
    """Write through each member, read it from each; then without one of them; then with it again."""
    for number, member in enumerate(cluster.members):
        wait_printed(cluster, member, "OK\n", "put", f"k{number}", member.name)
    for reader in cluster.members:
        for number, writer in enumerate(cluster.members):
            wait_printed(cluster, reader, f"k{number}\n{writer.name}\n", "get", f"k{number}")
    gone, left = cluster.members[0], cluster.members[1]
    gone.stop()
    wait_printed(cluster, left, "OK\n", "put", "without", "m0")
    gone.start(wait=False)
    wait_printed(cluster, gone, "without\nm0\n", "get", "without")


@pytest.mark.parametrize(
    "whose", [("ours", "ours", "ours"), ("ours", "real", "real"), ("real", "ours", "ours")], ids="-".join
)
def test_members_with_certificates(tmp_path: Path, whose: tuple[str, ...]) -> None:
    tls = make_tls(tmp_path)
    with start(tmp_path, whose, tls, peer_rules(tls, tmp_path)) as cluster:
        exercise(cluster)


@pytest.mark.parametrize("whose", [("ours", "ours", "ours"), ("real", "ours", "real")], ids="-".join)
def test_members_with_certificates_of_their_own_making(tmp_path: Path, whose: tuple[str, ...]) -> None:
    # Upstream needs much CPU for each handshake with such a key, and the timeouts of peers follow that of elections.
    with start(tmp_path, whose, SELF_SIGNED, [STEADY_FLAG]) as cluster:
        exercise(cluster)


def outsider(tmp_path: Path, authority: Authority, how: str) -> Pair:
    if how == "other authority":
        return Authority(tmp_path, "elsewhere").issue("outsider", common_name="member")
    if how == "other address":
        return authority.issue("outsider", common_name="member", hosts=("10.9.8.7",))
    return authority.issue("outsider", common_name="member" if how == "revoked" else "somebody")


@pytest.mark.parametrize("whose", ["ours", "real"])
@pytest.mark.parametrize("how", ["other authority", "other name", "other address", "revoked"])
@pytest.mark.needs("curl")
def test_who_may_not_be_a_peer(tmp_path: Path, whose: str, how: str) -> None:
    """An outsider's requests to the peer port get no answer, those of a member do."""
    tls = make_tls(tmp_path)
    bad = outsider(tmp_path, tls.authority, how)
    with start(tmp_path, [whose], tls, peer_rules(tls, tmp_path, [bad] if how == "revoked" else [])) as cluster:
        wait_printed(cluster, cluster.members[0], "OK\n", "put", "a", "b")

        assert ask_members(cluster.members[0], tls.authority, tls.pair) == 0
        assert ask_members(cluster.members[0], tls.authority, bad) != 0


def ask_members(member: HarnessMember, authority: Authority, pair: Pair) -> int:
    """Return curl's exit code for /members at the peer port."""
    command = ["curl", "-s", "-f", "--http1.1", "--cacert", authority.cert, "--cert", pair.cert, "--key", pair.key]
    done = subprocess.run(
        [*command, f"{member.peer_url}/members"], capture_output=True, timeout=PATIENCE_SECONDS, check=False
    )
    return done.returncode
