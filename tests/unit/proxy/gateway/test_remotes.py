"""Which endpoint gets the next connection."""

import random
from collections import Counter

from etcdkit.proxy.gateway.remotes import GatewayEndpoint, Remotes
from etcdkit.transport.srv import SrvTarget


def pick(*targets: tuple[str, int, int], times: int, inactive: str = "") -> Counter[str]:
    """Pick from targets given as host, priority and weight; return how often each was picked."""
    remotes = [GatewayEndpoint(SrvTarget(host, 1, priority, weight)) for host, priority, weight in targets]
    for remote in remotes:
        remote.is_active = remote.target.host not in inactive
    pool = Remotes(remotes, random.Random(1))
    picked = [pool.pick() for _ in range(times)]
    return Counter(remote.target.host if remote else "" for remote in picked)


def test_endpoints_take_turns() -> None:
    assert pick(("a", 0, 0), ("b", 0, 0), ("c", 0, 0), times=9) == {"a": 3, "b": 3, "c": 3}


def test_inactive_ones_are_left_out() -> None:
    assert pick(("a", 0, 0), ("b", 0, 0), ("c", 0, 0), times=8, inactive="b") == {"a": 4, "c": 4}
    assert pick(("a", 0, 0), ("b", 0, 5), times=1, inactive="ab") == {"": 1}


def test_the_lowest_priority_number_wins_while_one_of_its_endpoints_is_active() -> None:
    targets = ("a", 2, 9), ("b", 1, 0), ("c", 1, 0)

    assert pick(*targets, times=4) == {"b": 2, "c": 2}
    assert pick(*targets, times=4, inactive="bc") == {"a": 4}


def test_weights_are_shares() -> None:
    picked = pick(("a", 0, 3), ("b", 0, 1), ("c", 0, 0), times=10_000)

    assert 2 < picked["a"] / picked["b"] < 4
    assert 0 < picked["c"] < 300
