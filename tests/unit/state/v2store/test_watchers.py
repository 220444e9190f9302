"""Who hears of which change, measured against a naive model: one watcher, one path, one event."""

import pytest

from etcdkit.state.v2store import V2Store, V2Watcher
from etcdkit.state.v2store.watchers import EVENTS_WAITING_MAX


def watch(
    store: V2Store, path: str, *, is_recursive: bool = False, is_stream: bool = False, since: int = 0
) -> V2Watcher:
    return store.watch(path, is_recursive=is_recursive, is_stream=is_stream, since_index=since)


@pytest.mark.parametrize(
    ("watched", "is_recursive", "is_told"),
    [
        ("/1/a/b", False, True),
        ("/1/a/b", True, True),
        ("/1/a", False, False),
        ("/1/a", True, True),
        ("/", True, True),
        ("/1/a/b/c", True, False),
        ("/1/ab", True, False),
    ],
)
def test_who_is_told_of_a_set(watched: str, is_recursive: bool, is_told: bool) -> None:
    store = V2Store()
    watcher = watch(store, watched, is_recursive=is_recursive)
    store.set("/1/a/b", "v")

    assert bool(watcher.take_events()) == watcher.is_over == is_told
    assert store.watchers.count == (0 if is_told else 1)


def test_hidden_nodes_are_told_only_to_those_who_watch_them() -> None:
    store = V2Store()
    outside, inside = watch(store, "/1", is_recursive=True), watch(store, "/1/_a", is_recursive=True)
    store.set("/1/_a/b", "v")

    assert (len(outside.take_events()), len(inside.take_events())) == (0, 1)


def test_who_watches_what_is_removed_with_its_directory_is_told() -> None:
    store = V2Store()
    store.set("/1/a/b", "v")
    below, never_there = watch(store, "/1/a/b"), watch(store, "/1/a/c")
    store.delete("/1/a", recursive=True)

    assert [event.node.key for event in below.take_events()] == ["/1/a"]
    assert not never_there.is_over


def test_a_refresh_is_told_to_nobody() -> None:
    store = V2Store()
    store.set("/1/a", "v")
    watcher = watch(store, "/1/a")
    store.update("/1/a", "", expire_ns=2 * 10**18, is_refresh=True)

    assert not watcher.is_over
    assert watch(store, "/1/a", since=2).take_events() == []


def test_a_stream_that_nobody_reads_ends() -> None:
    store = V2Store()
    watcher = watch(store, "/1/a", is_stream=True)
    for _ in range(EVENTS_WAITING_MAX + 2):
        store.set("/1/a", "v")

    assert watcher.is_over and store.watchers.count == 0
    assert len(watcher.take_events()) == EVENTS_WAITING_MAX


def test_a_snapshot_ends_all_waits() -> None:
    store = V2Store()
    watcher = watch(store, "/1/a")
    assert not store.watchers.has_woken
    store.recovery(V2Store().dump())

    assert watcher.is_over and watcher.take_events() == []
    assert store.watchers.has_woken
    assert (store.watchers.take_woken(), store.watchers.count, store.watchers.has_woken) == ([watcher], 0, False)
