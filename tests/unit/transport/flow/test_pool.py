"""The rules of a pool, one by one, and a model of calls that pass through all pools."""

import random
from functools import partial

import pytest

from etcdkit.transport.flow.budget import MINIMUM_BYTES
from etcdkit.transport.flow.pool import OVERTAKEN_TIMES
from tests.unit.transport.flow.by_hand import KIB, MIB, ByHand, fill, in_use


@pytest.fixture
def hand():
    """Its pool of lists has 48 MiB."""
    return ByHand(128 * MIB)


def lists(hand, peer="10.0.0.1:1"):
    return hand.budget.open_accounts(peer).lists


def test_a_claim_above_the_budget_runs_alone_but_smaller_ones_of_others_pass(hand):
    first, second = (lists(hand).claim(1000 * MIB, list) for _ in range(2))
    assert (first.is_granted, second.is_granted) == (True, False)
    lists(hand).try_claim(5 * MIB).release()

    first.release()
    hand.serve()

    assert second.is_granted


@pytest.mark.parametrize("size", [100 * KIB, MIB, 5 * MIB, 20 * MIB])
@pytest.mark.parametrize("connections", [1, 10, 1000])
def test_a_flood_leaves_room_for_a_smaller_claim(hand, size, connections):
    accounts = [lists(hand) for _ in range(connections)]
    for number in range(1000):
        accounts[number % connections].claim(size, list)

    assert 24 * MIB < hand.budget.lists.used_bytes <= 48 * MIB
    assert lists(hand).try_claim(size // 5)


def test_each_connection_has_a_minimum_of_a_full_pool(hand):
    fill(hand.budget, "lists")
    account = lists(hand)

    assert account.try_claim(MINIMUM_BYTES) and not account.try_claim(1)


def test_connections_are_served_in_turn_and_before_new_claims(hand):
    release, order = fill(hand.budget, "lists"), []
    accounts = {name: lists(hand) for name in "abc"}
    for name in "aaabb":
        accounts[name].claim(MIB, partial(order.append, name))

    release()
    accounts["c"].claim(MIB, partial(order.append, "c"))
    hand.serve()

    assert "".join(order) == "abcaba"


def test_a_small_claim_does_not_wait_for_all_large_ones_of_its_connection(hand):
    account = lists(hand)
    large = [account.claim(MIB, list) for _ in range(1000)]
    small = account.claim(5 * KIB, list)

    for claim in large[:2]:
        claim.release()
        hand.serve()

    assert small.is_granted


def test_endless_smaller_claims_do_not_starve_a_large_one(hand):
    running = [lists(hand).try_claim(MIB) for _ in range(40)]
    large = lists(hand).claim(30 * MIB, list)

    for _ in range(30 * OVERTAKEN_TIMES):
        assert not large.is_granted
        running.append(lists(hand).try_claim(MIB))
        running.pop(0).release()
        hand.serve()

    assert large.is_granted


def test_a_shared_piece_counts_once_and_for_no_client(hand):
    pool, piece = hand.budget.lists, bytes(30 * MIB)
    pool.hold_piece(lists(hand, "[::1]:5"), piece)
    assert hand.budget.rank_clients() == [("::1", 30 * MIB)]

    pool.hold_piece(lists(hand), piece)
    pool.drop_piece(piece)
    assert (pool.used_bytes, hand.budget.rank_clients()) == (30 * MIB, [])
    pool.drop_piece(piece)
    assert not in_use(hand.budget)


def test_the_largest_client_is_the_sum_of_its_connections(hand):
    for peer, size in [("10.0.0.1:1", 2), ("10.0.0.1:2", 2), ("10.0.0.2:1", 3)]:
        assert not hand.budget.rank_clients()
        lists(hand, peer).add(size * 5 * MIB)

    assert hand.budget.rank_clients() == [("10.0.0.1", 20 * MIB), ("10.0.0.2", 15 * MIB)]


class ModelCall:
    """Claims from the pools in their order, and keeps all until it ends."""

    def __init__(self, rng, accounts, began):
        kinds = [kind for kind in ("uploads", "proposals", "lists") if rng.random() < 0.6]
        self.wanted = [(getattr(accounts, kind), int(2 ** rng.uniform(10, 25))) for kind in kinds]
        self.claims = []
        self.began = began
        self.go_on()

    def go_on(self):
        while self.wanted and all(claim.is_granted for claim in self.claims):
            account, size = self.wanted.pop(0)
            self.claims.append(account.claim(size, self.go_on))

    def is_running(self):
        return not self.wanted and all(claim.is_granted for claim in self.claims)


@pytest.mark.parametrize("seed", range(10))
def test_model_calls_neither_deadlock_nor_starve_nor_exceed_the_bound(seed):
    """Each call that ends is replaced, so the load never lets up. Some claims are twice the budget."""
    rng, hand = random.Random(seed), ByHand(16 * MIB)
    connections = [hand.budget.open_accounts(f"a:{number}") for number in range(rng.choice([1, 3, 20]))]
    calls = [ModelCall(rng, rng.choice(connections), 0) for _ in range(20)]
    for step in range(1020):
        hand.serve()
        running = [call for call in calls if call.is_running()]
        assert running, "deadlock"
        assert step - calls[0].began < 500, "starvation"
        for pool in hand.budget.pools:
            sizes = [it.size for call in calls for it in call.claims if it.is_granted and it.account.pool is pool]
            assert pool.used_bytes == sum(sizes)
            assert sum(sizes) - max(sizes, default=0) <= pool.limit_bytes + len(connections) * pool.minimum_bytes
        ended = calls[-1] if rng.random() < 0.05 else rng.choice(running)  # a client may cancel
        calls.remove(ended)
        for claim in ended.claims:
            claim.release()
        if step < 1000:
            calls.append(ModelCall(rng, rng.choice(connections), step))

    assert not in_use(hand.budget)
