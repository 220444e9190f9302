"""The store remembers that it has had keys, across snapshots, however long ago that was."""

from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.event import EVENT_HISTORY_MAX


def reread(store):
    copy = V2Store()
    copy.recovery(store.dump())
    return copy


def test_members_and_users_are_no_keys():
    store = V2Store()
    store.set("/0/version", "3.5.0")
    store.set("/2/enabled", "false")

    assert not store.has_had_keys and not reread(store).has_had_keys


def test_a_deleted_key_counts_also_after_the_history_has_dropped_it():
    store = V2Store()
    store.set("/1/lock", "a")
    store.delete("/1/lock")
    assert b"HadKeys" not in store.dump(), "so the snapshots of etcd and of earlier releases tell it, too"

    for _ in range(2):
        store = reread(store)
        assert store.has_had_keys
        for _ in range(EVENT_HISTORY_MAX):
            store.set("/0/version", "3.5.0")
    assert b"/1/lock" not in store.dump() and reread(store).has_had_keys
