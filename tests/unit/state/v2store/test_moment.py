import random
from collections.abc import Callable

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.state.v2store import V2Error, V2Store
from etcdkit.state.v2store.codec import decode_text
from etcdkit.state.v2store.moment import SORTED_PER_STEP

NOW = 1_800_000_000_000_000_000


def filled(count: int) -> V2Store:
    store = V2Store()
    for number in range(count):
        store.set(f"/1/{number % 3}/{number * 7919 % count}", f"v{number}")
    store.set("/1/empty", is_dir=True)
    return store


def change(store: V2Store, rng: random.Random) -> None:
    """Do any one thing; what cannot be done is fine."""
    path = f"/1/{rng.randrange(4)}/{rng.randrange(60)}"
    changes: list[Callable[[], object]] = [
        lambda: store.set(path, "new"),
        lambda: store.update(path, "other", expire_ns=NOW),
        lambda: store.update(path.rpartition("/")[0], "", expire_ns=NOW),
        lambda: store.delete(path),
        lambda: store.delete(path.rpartition("/")[0], recursive=True),
        lambda: store.create(path.rpartition("/")[0], is_unique=True),
        lambda: store.delete_expired_keys(NOW),
        lambda: store.compare_and_swap(path, prev_value="new", prev_index=0, value="newer"),
    ]
    try:
        rng.choice(changes)()
    except V2Error:
        return


@pytest.mark.slow
def test_changes_during_the_steps_do_not_show() -> None:
    for seed in range(30):
        rng = random.Random(seed)
        store = filled(1500)
        expected = store.dump()
        moment = store.begin_save()
        for _ in range(100):
            change(store, rng)
        steps = 0
        while not moment.step():
            steps += 1
            change(store, rng)
        assert steps > 3
        assert moment.data() == expected
        assert store.dump() != expected
        store.check_invariants()


def test_the_pieces_are_the_same_each_time_while_the_store_changes():
    rng, store = random.Random(1), filled(400)
    expected, moment = store.dump(), store.begin_save()
    for _ in range(2):
        pieces = []
        for piece in moment.encode_pieces():
            pieces.append(piece)
            for _ in range(30):
                change(store, rng)
        assert len(pieces) > 2 and b"".join(pieces) == expected


def test_a_store_without_keys_takes_one_step() -> None:
    store = V2Store()
    store.set("/0/members/1/attributes", "{}")
    assert store.begin_save().step()


@pytest.mark.slow
def test_a_large_directory_is_sorted_bit_by_bit() -> None:
    count = 3 * SORTED_PER_STEP
    store = V2Store()
    names = [f"{number * 7919 % count:06d}" for number in range(count)]
    for name in names:
        store.set(f"/1/{name}")
    data = store.dump().decode()
    places = [data.index(f'"{name}":') for name in sorted(names)]
    assert places == sorted(places)


def test_names_are_sorted_by_their_bytes() -> None:
    """As Go does, also where they are no UTF-8."""
    store = V2Store()
    for name in (b"\xc3\xa9", b"\x80"):
        store.set("/1/" + decode_text(name))
    data = store.dump().decode()
    assert data.index('"\\ufffd":') < data.index('"\u00e9":')


@pytest.mark.slow
def test_a_tree_deeper_than_pythons_stack() -> None:
    """Members in Go accept such paths from their clients."""
    store = V2Store()
    store.set("/1" + "/a" * 4_000, "v")
    store.set("/1/a/b", "w")

    copy = V2Store()
    copy.recovery(store.dump())

    assert copy.dump() == store.dump()
    assert copy.find_value("/1" + "/a" * 4_000) == "v"
    assert copy.get("/1", recursive=True).node.nodes
    with pytest.raises(StorageError):
        store.set("/1" + "/b" * 6_000)
        copy.recovery(store.dump())
