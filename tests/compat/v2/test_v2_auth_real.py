"""Users and roles of the v2 API, ours and the real etcd's 3.4.23: the same requests, equal answers."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.compat.etcd34 import Pair, find_etcd34
from tests.support.compat.mixed import OURS, REAL, start_mixed_cluster
from tests.support.compat.v2_auth_calls import (
    BAD_HEADERS,
    ROOT,
    SETUP,
    USERS,
    kv,
    matrix,
    put,
    restrict_guests,
    turn_off,
)
from tests.support.compat.v2_http import Call, V2Client
from tests.support.harness import start_etcd
from tests.support.harness_cluster import RunningCluster
from tests.support.machine import need
from tests.support.ours import ours_binary
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow(order=5)


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    binary = need("etcd34", find_etcd34)
    folder = tmp_path_factory.mktemp("v2-auth")
    with (
        start_etcd(folder, name="real", binary=binary, flags=["--enable-v2"]) as real,
        start_etcd(folder, name="ours", binary=ours_binary("etcd"), flags=["--bcrypt-cost=4"]) as ours,
    ):
        clients = V2Client(real.endpoint), V2Client(ours.endpoint)
        yield Pair(*clients)
        for client in clients:
            client.close()


def test_members_of_both_kinds_have_the_same_users(tmp_path: Path) -> None:
    """Made at ours and at the real 3.5.1, and still there after restarts from a `.snap`."""
    with start_mixed_cluster(tmp_path, (REAL, OURS), flags=("--enable-v2", "--snapshot-count=10")) as cluster:
        theirs, ours = (V2Client(member.endpoint) for member in cluster.members)
        assert ours.ask(put("/users/root", {"user": "root", "password": "secret"})).status == 201
        assert theirs.ask(put("/users/writer", {"user": "writer", "password": "w"})).status == 201
        assert ours.ask(put("/enable", b"")).status == 200
        assert theirs.ask(put("/roles/guest", {"role": "guest", "grant": kv(["/*"])}, ROOT)).status == 200
        assert theirs.ask(put("/roles/a", {"role": "a", "permissions": kv(["/a"])}, ROOT)).status == 201
        assert ours.ask(put("/users/writer", {"user": "writer", "grant": ["a"]}, ROOT)).status == 200
        theirs.close()
        ours.close()
        for member in cluster.members:
            member.stop()
            assert any(member.data_dir.glob("member/snap/*.snap"))
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_until_healthy()
        wait_same_users(cluster)


def wait_same_users(cluster: RunningCluster) -> None:
    """Wait until both members show the same users, `writer` with its role among them."""
    clients = [V2Client(member.endpoint) for member in cluster.members]
    call = Call(method="GET", target="/v2/auth/users", headers=ROOT)
    shown = '{"user":"writer","roles":[{"role":"a","permissions":{"kv":{"read":["/a"],"write":null}}}]}'
    wait_until(lambda: all(shown in str(client.ask(call).body) for client in clients))
    assert clients[0].ask(call) == clients[1].ask(call)
    for client in clients:
        assert client.ask(Call(method="GET", target="/v2/auth/users")).status == 401
        client.close()


def test_guest_user_and_root(pair: Pair) -> None:
    """First guests may do everything with keys, as after upstream's `auth enable`; then little."""
    for call in SETUP:
        pair.compare(call)
    for user in USERS:
        for call in matrix(user):
            pair.compare(call)
    for call in (*restrict_guests(), *matrix("guest")):
        pair.compare(call)
    for headers in BAD_HEADERS:
        pair.compare(Call(method="GET", target="/v2/keys/a", headers=headers))
        pair.compare(Call(method="GET", target="/v2/auth/roles", headers=headers))
    for call in turn_off():
        pair.compare(call)
