"""A cluster continues the archives only if it has exactly their keys."""

import pytest

from etcdkit.admin.backup.continuity import PAGE_KEYS_MAX, find_break
from tests.unit.admin.backup.fake_client import fake_client, put, state_of

EVENTS = [put(b"key-%05d" % number, 2) for number in range(2 * PAGE_KEYS_MAX + 1)]
KVS = [event.kv for event in EVENTS]


def test_the_same_keys_continue() -> None:
    assert find_break(fake_client(revision=9, kvs=KVS), state_of(2, *EVENTS)) is None
    assert find_break(fake_client(revision=1), state_of(1)) is None


@pytest.mark.parametrize(
    "kvs",
    [
        [],
        KVS[1:],
        KVS[:-1],
        [put(b"\0", 2).kv, *KVS],
        [*KVS, put(b"z", 2).kv],
        [*KVS[:PAGE_KEYS_MAX], put(KVS[PAGE_KEYS_MAX - 1].key + b"x", 2).kv, *KVS[PAGE_KEYS_MAX:]],
        [*KVS[:-1], put(KVS[-1].key, 2, lease=7).kv],
    ],
    ids=["empty", "first", "last", "before", "behind", "between pages", "other lease"],
)
def test_one_other_key_ends_the_history(kvs) -> None:
    found = find_break(fake_client(revision=9, kvs=kvs), state_of(2, *EVENTS))
    assert found.ends_history and "was restored" in found.reason


def test_a_revision_in_the_future_ends_the_history() -> None:
    assert find_break(fake_client(revision=1), state_of(2)).ends_history
