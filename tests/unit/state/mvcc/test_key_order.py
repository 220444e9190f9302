"""Keys in order."""

import gc
import random

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.state.mvcc import key_order
from etcdkit.state.mvcc.key_order import KeyOrder


def made_of(*keys: bytes) -> KeyOrder:
    order = KeyOrder([keys[:2]])
    for key in keys[2:]:
        order.add(key)
    return order


def test_loaded_and_added_keys_are_seen_in_order() -> None:
    order = made_of(b"c", b"a", b"d", b"b")

    assert order.between(b"a", None) == [b"a", b"b", b"c", b"d"]
    assert len(order) == 4


def test_end_is_exclusive_and_an_inverted_range_is_empty() -> None:
    order = made_of(b"a", b"b", b"c")

    assert order.between(b"a", b"c") == [b"a", b"b"]
    assert order.between(b"c", b"a") == []
    assert order.count(b"c", b"a") == 0


def test_limit_cuts() -> None:
    assert made_of(b"a", b"b", b"c").between(b"a", None, 2) == [b"a", b"b"]


def test_count_needs_no_walk() -> None:
    order = made_of(b"a", b"b", b"c", b"d")

    assert order.count(b"b", b"d") == 2
    assert order.count(b"b", None) == 3
    assert KeyOrder().count(b"", None) == 0


def test_removing_takes_from_where_the_key_is() -> None:
    order = made_of(b"a", b"b", b"c")

    order.remove_sorted([b"a", b"c"])

    assert order.between(b"", None) == [b"b"]


def test_removing_an_unknown_key_is_a_bug() -> None:
    with pytest.raises(InvariantError):
        made_of(b"a", b"c").remove_sorted([b"a", b"b"])


@pytest.mark.parametrize("is_sorted", [False, True])
def test_it_agrees_with_a_sorted_list_while_leaves_split_and_merge(is_sorted: bool) -> None:
    rng = random.Random(1)
    keys = [b"%05d" % number for number in range(9000)]
    if not is_sorted:
        rng.shuffle(keys)
    order, model = KeyOrder([keys[:1500], keys[1500:3000]]), set(keys[:3000])

    for step, key in enumerate(keys[3000:] + keys + keys[:2000]):
        if key in model:
            order.remove_sorted([key])
        else:
            order.add(key)
        model ^= {key}
        if step % 100 == 0:
            start, end, limit = rng.choice(keys), rng.choice([None, rng.choice(keys)]), rng.choice([0, 1, 1500])
            expected = sorted(key for key in model if start <= key and (end is None or key < end))
            assert (order.count(start, end), len(order)) == (len(expected), len(model))
            assert order.between(start, end, limit) == expected[: limit or None]
            assert all(0 < len(leaf) <= key_order.LEAF_KEYS_MAX for leaf in order._leaves[1:])
            assert not any(map(gc.is_tracked, order._leaves + order._pending))


@pytest.mark.parametrize("seed", range(3))
def test_runs_of_keys_come_and_go_across_leaves(seed):
    rng = random.Random(seed)
    keys = [b"%05d" % number for number in range(6000)]
    order, model = KeyOrder(), set()

    for _ in range(60):
        start = rng.randrange(len(keys))
        run = keys[start : start + rng.choice([1, 30, 3000]) : rng.choice([1, 1, 2, 50])]
        if rng.random() < 0.6:
            new = [key for key in run if key not in model]
            for key in new[::100]:  # these may stay pending
                order.add(key)
            order.add_sorted(sorted(set(new) - set(new[::100])))
            model.update(run)
        else:
            order.remove_sorted([key for key in run if key in model])
            model.difference_update(run)

        assert all(0 < len(leaf) <= key_order.LEAF_KEYS_MAX for leaf in order._leaves[1:])
        assert (order.between(b"", None), len(order)) == (sorted(model), len(model))
        assert order.count(keys[start], None) == len(model.intersection(keys[start:]))
