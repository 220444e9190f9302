"""The v2 API of ours and of the real etcd 3.4.23: the same random requests, equal answers.

ETCDKIT_V2_SEEDS=10 ETCDKIT_V2_STEPS=2000 (`make v2-compare`) is the long form.
"""

import os
import random
from collections.abc import Iterator

import pytest

from tests.compat.v2_operations import random_call
from tests.compat.v2_pages import PAGE_CALLS
from tests.compat.v2_waits import Waiting, closing_calls, random_wait
from tests.support.compat.etcd34 import Pair, find_etcd34
from tests.support.compat.v2_http import Call, V2Client
from tests.support.harness import start_etcd
from tests.support.machine import need
from tests.support.ours import ours_binary

pytestmark = pytest.mark.slow

SEEDS = range(int(os.environ.get("ETCDKIT_V2_SEEDS", "1")))
STEPS = int(os.environ.get("ETCDKIT_V2_STEPS", "400"))


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    binary = need("etcd34", find_etcd34)
    folder = tmp_path_factory.mktemp("v2")
    with (
        start_etcd(folder, name="real", binary=binary, flags=["--enable-v2"]) as real,
        start_etcd(folder, name="ours", binary=ours_binary("etcd")) as ours,
    ):
        clients = V2Client(real.endpoint), V2Client(ours.endpoint)
        yield Pair(*clients)
        for client in clients:
            client.close()


@pytest.mark.parametrize("seed", SEEDS)
def test_random_requests(pair: Pair, seed: int) -> None:
    rng = random.Random(seed)
    for _ in range(STEPS):
        pair.compare(random_call(rng, pair.theirs.index(), has_ttl=False))


@pytest.mark.parametrize("seed", SEEDS)
def test_random_waits(pair: Pair, seed: int) -> None:
    """Each waiting client is told the same events, in the same order."""
    rng = random.Random(seed)
    paths: list[str] = []
    waits: list[tuple[Waiting, Waiting]] = []
    for _ in range(STEPS // 10):
        path, call = random_wait(rng, pair.theirs.index())
        paths.append(path)
        waits.append((Waiting(pair.theirs.endpoint, call), Waiting(pair.ours.endpoint, call)))
        for _ in range(5):
            pair.compare(random_call(rng, pair.theirs.index(), has_ttl=False))
    for call in closing_calls(paths):
        pair.compare(call)
    for theirs, ours in waits:
        assert ours.head == theirs.head
        assert ours.read_events() == theirs.read_events()
        theirs.close()
        ours.close()


def test_members_machines_and_statistics(pair: Pair) -> None:
    for call in PAGE_CALLS:
        pair.compare(call, has_raft_index=False)


@pytest.mark.parametrize("seed", SEEDS)
def test_random_requests_with_times_to_live(pair: Pair, seed: int) -> None:
    """Nothing expires meanwhile."""
    rng = random.Random(1000 + seed)
    for _ in range(STEPS):
        pair.compare(random_call(rng, pair.theirs.index(), has_ttl=True), has_raft_index=False)


def test_keys_expire(pair: Pair) -> None:
    """A directory goes with all that is in it; who waits is told."""
    for call in (
        Call(method="PUT", target="/v2/keys/short?dir=true&ttl=1"),
        Call(method="PUT", target="/v2/keys/short/a?value=x"),
        Call(method="PUT", target="/v2/keys/overflow?value=x&ttl=9000000000"),
    ):
        pair.compare(call, has_raft_index=False)
    call = Call(method="GET", target="/v2/keys/short/a?wait=true")
    theirs, ours = Waiting(pair.theirs.endpoint, call), Waiting(pair.ours.endpoint, call)
    assert ours.read_events() == theirs.read_events()
    theirs.close()
    ours.close()
    pair.compare(Call(method="GET", target="/v2/keys/short"), has_raft_index=False)
