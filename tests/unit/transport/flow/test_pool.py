"""The rules of a pool, one by one, and a model of calls that pass through all pools."""

import random
from functools import partial

import pytest

from etcdkit.transport.flow.budget import MINIMUM_BYTES
from etcdkit.transport.flow.pool import OVERTAKEN_TIMES
from tests.support.transport.by_hand import KIB, MIB, ByHand, fill, in_use


@pytest.fixture
def hand():
    """Its pool of lists has 40 MiB, and may borrow 117 more."""
    return ByHand(128 * MIB, 512 * MIB)


def lists(hand, peer="10.0.0.1:1"):
    return hand.budget.open_accounts(peer).lists


def test_a_claim_above_the_budget_runs_alone_but_smaller_ones_of_others_pass(hand):
    first, second = (lists(hand).claim(1000 * MIB, list) for _ in range(2))
    assert (first.is_granted, second.is_granted) == (True, False)
    lists(hand).try_claim(5 * MIB).release()

    first.release()
    hand.serve()

    assert second.is_granted


def test_an_empty_pool_grants_one_claim_even_if_the_reserve_is_exhausted(hand):
    hand.budget.common.responses.add(400 * MIB)
    assert hand.budget.reserve.is_exhausted

    assert [bool(lists(hand).try_claim(3 * MIB)) for _ in range(2)] == [True, False]


@pytest.mark.parametrize(("used_bytes", "is_granted"), [(1, True), (20 * MIB, True), (20 * MIB + 1, False)])
def test_a_half_empty_pool_grants_a_claim_of_any_size(hand, used_bytes, is_granted):
    lists(hand).take(used_bytes)
    assert lists(hand).allows(1000 * MIB) == is_granted


def test_one_connection_may_take_the_whole_open_room(hand):
    account = lists(hand)
    account.take(40 * MIB)
    assert account.allows(97 * MIB) and not account.allows(98 * MIB)


def flood(hand, kind, size, connections=1000):
    """Claim more than the member has, and keep it. Return the accounts."""
    accounts = [getattr(hand.budget.open_accounts("a:1"), kind) for _ in range(connections)]
    for number in range(200 * MIB // size):
        accounts[number % connections].claim(size, list)
    assert accounts[0].pool.waiting_count
    return accounts


def test_nothing_waits_for_slow_clients_while_the_reserve_has_room(hand):
    claims = [lists(hand).claim(40 * MIB, list) for _ in range(5)]
    assert [claim.is_granted for claim in claims] == [True, True, True, True, False]


@pytest.mark.parametrize("size", [100 * KIB, MIB, 5 * MIB, 20 * MIB])
@pytest.mark.parametrize("connections", [1, 10, 50])
def test_a_flood_leaves_room_for_smaller_claims_however_many_pass(hand, size, connections):
    accounts = flood(hand, "lists", size, connections)

    for _ in range(6 * OVERTAKEN_TIMES):
        for account in (lists(hand), accounts[0]):
            account.try_claim(size // 5).release()
            hand.serve()

    assert hand.budget.lists.used_bytes <= 158 * MIB + size


def test_large_claims_pass_the_flood_of_one_connection_one_at_a_time_if_they_fit(hand):
    flood(hand, "lists", 5 * MIB, connections=1)
    account = lists(hand)
    assert not account.allows(200 * MIB)

    account.try_claim(30 * MIB).release()
    assert account.allows(31 * MIB), "a read that grows"
    first = account.take(31 * MIB)
    second = lists(hand).claim(30 * MIB, list)
    assert not second.is_granted and not account.allows(30 * MIB)

    first.release()
    hand.serve()

    assert second.is_granted


@pytest.mark.parametrize("flood_mib", [12, 30, 60])
def test_a_flood_of_large_claims_does_not_pass_itself(hand, flood_mib):
    flood(hand, "lists", flood_mib * MIB, connections=1)
    assert all(lists(hand).allows(mib * MIB) for mib in (8, 30, 100))


def test_an_earlier_large_claim_does_not_keep_a_connection_from_passing_its_pages(hand):
    account = lists(hand)
    account.try_claim(30 * MIB).release()
    for _ in range(30):
        account.claim(7 * MIB, list)
    assert account.allows(30 * MIB)


@pytest.mark.parametrize("connections", [1, 3, 50])
def test_a_large_claim_passes_a_flood_of_pages_also_on_their_connection(hand, connections):
    accounts = flood(hand, "lists", 7 * MIB, connections)
    assert lists(hand).allows(6 * MIB), "the pages have left the headroom alone"
    assert accounts[0].try_claim(30 * MIB)


@pytest.mark.parametrize(
    ("limit_mib", "use", "expected_mib"),
    [(256, "", 168), (384, "", 252), (512, "", 336), (256, "login", 136), (256, "child", 136), (256, "index", 136)],
)
def test_responses_that_cannot_wait_use_the_parts_that_are_idle(limit_mib, use, expected_mib):
    budget = ByHand(limit_mib * MIB // 4, limit_mib * MIB).budget
    if use:
        setattr(budget.reserve, f"{use}_bytes", 32 * MIB)
    account = budget.common.responses
    account.add(expected_mib * MIB)
    assert not account.pool.maybe_shed(account, MIB)
    account.add(MIB)
    assert account.pool.maybe_shed(account, MIB)


def test_floods_of_all_kinds_share_the_reserve_and_return_it(hand):
    release = fill(hand.budget, "lists")
    for kind in ("uploads", "responses", "streams"):
        flood(hand, kind, MIB)
    before = hand.budget.uploads.used_bytes
    assert before > 2 * hand.budget.uploads.limit_bytes and hand.budget.reserve.spare_bytes >= 0

    release()
    hand.serve()

    assert hand.budget.uploads.used_bytes > before + 40 * MIB and hand.budget.reserve.spare_bytes >= 0


def test_prompt_clients_pass_a_flood_of_their_size_one_at_a_time(hand):
    flood(hand, "lists", 3 * MIB)
    first, second = lists(hand), lists(hand)
    first.is_prompt = second.is_prompt = True
    claims = [account.claim(3 * MIB, list) for account in (first, second)]
    assert [claim.is_granted for claim in claims] == [True, False]

    claims[0].release()
    hand.serve()

    assert claims[1].is_granted


def test_the_conflicts_of_an_api_server_fit_and_then_only_small_claims(hand):
    account, size = hand.budget.common.responses, 3 * MIB // 2
    while not account.pool.maybe_shed(account, size):
        account.add(size)

    assert 200 * size <= account.used_bytes <= 352 * MIB
    assert [bool(lists(hand).try_claim(mib * MIB)) for mib in (3, 3, 10)] == [True, True, False]

    prompt = hand.budget.open_accounts("").responses
    prompt.is_prompt = True
    for _ in range(20):  # so its equal part is less than one response
        hand.budget.open_accounts("").responses.add(1)
    prompt.try_claim(size).release()
    assert not prompt.pool.maybe_shed(prompt, size)


def test_a_large_key_index_ends_lending_but_no_call(hand):
    hand.budget.reserve.index_bytes = 1000 * MIB
    flood(hand, "lists", MIB)

    assert 20 * MIB < hand.budget.lists.used_bytes <= 40 * MIB and not hand.budget.reserve.is_exhausted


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
    running = [lists(hand).try_claim(MIB) for _ in range(150)]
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


SLOW_STEPS = 40


class ModelCall:
    """Claims from the pools in their order, and keeps all until it ends."""

    def __init__(self, rng, accounts, began):
        kinds = [kind for kind in ("uploads", "proposals", "lists") if rng.random() < 0.6]
        self.wanted = [(getattr(accounts, kind), int(2 ** rng.uniform(10, 25))) for kind in kinds]
        self.claims = []
        self.began = began
        self.steps_left = SLOW_STEPS if rng.random() < 0.1 else 0  # for which its client keeps the grants
        self.go_on()

    def go_on(self):
        while self.wanted and all(claim.is_granted for claim in self.claims):
            account, size = self.wanted.pop(0)
            self.claims.append(account.claim(size, self.go_on))

    def is_running(self):
        return not self.wanted and all(claim.is_granted for claim in self.claims)


def check_model(budget, claims):
    total_bytes = 0
    for pool in budget.pools:
        own = [claim for claim in claims if claim.account.pool is pool]
        sizes = [claim.size for claim in own if claim.is_granted]
        assert pool.used_bytes == sum(sizes)
        total_bytes += sum(sizes) - max(sizes, default=0)
    assert total_bytes <= budget.total_bytes + budget.reserve.limit_bytes
    if sum(pool.debt_bytes for pool in budget.pools) < 4 * MIB:
        waiting = [it.size for it in claims if it.is_waiting and it.account.pool is not budget.proposals]
        assert min(waiting, default=MIB) >= MIB, "a wait with memory to spare"


@pytest.mark.parametrize("seed", range(10))
def test_model_calls_neither_deadlock_nor_starve_nor_exceed_the_bound(seed):
    """Each call that ends is replaced, so the load never lets up. Some claims are twice the budget."""
    rng, hand = random.Random(seed), ByHand(16 * MIB)
    connections = [hand.budget.open_accounts(f"a:{number}") for number in range(rng.choice([1, 3, 20]))]
    calls = [ModelCall(rng, rng.choice(connections), 0) for _ in range(20)]
    for accounts in connections[1::2]:
        accounts.set_prompt(True)
    step = 0
    while calls:
        step += 1
        hand.serve()
        running = [call for call in calls if call.is_running()]
        assert running, "deadlock"
        assert step - calls[0].began < 500 + 10 * SLOW_STEPS, "starvation"
        check_model(hand.budget, [claim for call in calls for claim in call.claims])
        for call in running:
            call.steps_left -= 1
        done = [call for call in running if call.steps_left < 0]
        if not done:
            continue
        ended = calls[-1] if rng.random() < 0.05 else rng.choice(done)  # a client may cancel
        calls.remove(ended)
        for claim in ended.claims:
            claim.release()
        if step < 1500:
            calls.append(ModelCall(rng, rng.choice(connections), step))

    hand.serve()
    assert not in_use(hand.budget) and not any(pool.debt_bytes or pool.excess_bytes for pool in hand.budget.pools)


@pytest.mark.parametrize("size", [100 * KIB, 3 * MIB // 2])
@pytest.mark.parametrize("kind", ["responses", "uploads", "lists"])
def test_beside_a_huge_watch_event_claims_wait_only_in_a_tight_pool(kind, size):
    """Only there are stalled clients ended."""
    budget = ByHand(64 * MIB).budget
    pool = getattr(budget, kind)
    budget.open_accounts("watcher:1").streams.add(200 * MIB)
    getattr(budget.open_accounts("stalled:1"), kind).take(3 * MIB)

    for _ in range(100):
        getattr(budget.open_accounts("other:1"), kind).try_claim(size)

    assert budget.reserve.is_exhausted
    assert pool.is_tight and pool.used_bytes <= pool.limit_bytes // 2 + size
