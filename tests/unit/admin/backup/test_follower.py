"""What a follower makes of a watch: records, times, leases, and the end of what it can follow."""

from pathlib import Path

import pytest

from etcdkit.admin.backup.times import Times
from etcdkit.base.errors import EtcdError
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.storage.schema.revisions import encode_revision
from tests.unit.admin.backup.fake_client import cluster_after_4, delete, fake_client, follower_of, put, take_steps


@pytest.fixture
def times(tmp_path: Path) -> Times:
    return Times(tmp_path / "times")


def follow(times, *responses):
    """Follow from revision 4 until the responses are over; return the names of the records."""
    follower = follower_of(times, cluster_after_4(*responses))
    return follower, [name for items in take_steps(follower, len(responses)) for name, _ in items]


def test_changes_are_numbered_as_in_the_store(times: Times) -> None:
    together = rpc.WatchResponse(events=[put(b"a", 5), delete(b"b", 5), put(b"c", 6)])
    follower, names = follow(times, together, rpc.WatchResponse(events=[delete(b"a", 7)]))

    assert names == [
        encode_revision(5, 0),
        encode_revision(5, 1, True),
        encode_revision(6, 0),
        encode_revision(7, 0, True),
    ]
    assert (follower.revision, follower.lost) == (7, None)
    assert times.items(5) == [] and len(times.items(6)) == 1, "the time of the current revision was noted"


@pytest.mark.parametrize(
    ("response", "reason", "ends_history"),
    [
        (rpc.WatchResponse(events=[put(b"a", 6)]), "revision 5 is missing", False),
        (rpc.WatchResponse(canceled=True, compact_revision=9), "has been compacted", False),
        (rpc.WatchResponse(events=[put(b"a", 5), put(b"b", 5)]), "does not fit", True),
        (rpc.WatchResponse(events=[delete(b"a", 5)]), "does not fit", True),
    ],
)
def test_a_gap_ends_what_can_be_followed(response, reason, ends_history, times) -> None:
    follower, names = follow(times, response, rpc.WatchResponse(events=[put(b"a", 5)]))
    assert names == [] and reason in follower.lost.reason and follower.revision == 4
    assert follower.lost.ends_history == ends_history
    assert follower.fingerprint == follow(times)[0].fingerprint


@pytest.mark.parametrize("end", [None, EtcdError("gone"), rpc.WatchResponse(canceled=True, cancel_reason="denied")])
def test_each_connection_must_show_the_same_keys(end, times) -> None:
    first = cluster_after_4(rpc.WatchResponse(events=[put(b"a", 5)]), end)
    restored = fake_client([rpc.WatchResponse(events=[put(b"c", 6)])], revision=6, kvs=[put(b"x", 5).kv])
    follower = follower_of(times, first, restored)
    assert len(list(take_steps(follower, 2))) == 1 and follower.failure and follower.lost is None

    follower.connect()

    assert follower.lost.ends_history and list(take_steps(follower, 1)) == []
    assert times.items(9) == [], "revision 6 was never seen"


def test_a_revision_that_goes_back_behind_a_proxy_ends_the_history(times) -> None:
    client = cluster_after_4(revision=4)
    follower = follower_of(times, client)
    client.header.revision = 2
    assert list(follower.catch_up()) == [] and follower.lost.ends_history


@pytest.mark.parametrize(("key", "count"), [(b"a", 2), (b"other", 1)])
def test_times_of_the_last_run_count_only_for_the_same_keys(key, count, tmp_path) -> None:
    killed = follower_of(
        Times(tmp_path / "times"), cluster_after_4(rpc.WatchResponse(events=[put(b"a", 5)]), revision=5)
    )
    list(take_steps(killed, 1))
    killed.times.add(1000, 5, killed.fingerprint)
    killed.times.add(2000, 8, killed.fingerprint)
    lines = (tmp_path / "times").read_text().splitlines(keepends=True)
    (tmp_path / "times").write_text("".join(lines[1:]))

    again = follower_of(Times(tmp_path / "times"), cluster_after_4(rpc.WatchResponse(events=[put(key, 5)]), revision=5))
    list(take_steps(again, 1))

    assert len(again.times.items(9)) == count


def test_leases_come_with_their_ttl(times: Times) -> None:
    follower, _ = follow(times, rpc.WatchResponse(events=[put(b"a", 5, lease=7), put(b"c", 5, lease=7)]))
    assert follower.take_leases() == ([(7, 5, 70)], None)


def test_a_lease_is_asked_again_after_it_has_lost_a_key(times: Times) -> None:
    changes = [put(b"a", 5, lease=7), put(b"c", 6, lease=7), delete(b"a", 7), put(b"d", 8, lease=7)]
    follower = follower_of(times, cluster_after_4(*(rpc.WatchResponse(events=[each]) for each in changes), revision=8))
    list(take_steps(follower, len(changes)))
    list(follower.catch_up())
    assert follower.take_leases() == ([(7, 5, 70), (7, 8, 70)], [(9, 8, 90)])


def test_a_deletion_is_stored_with_its_key_only(times: Times) -> None:
    follower = follower_of(times, cluster_after_4(rpc.WatchResponse(events=[delete(b"b", 5)])))
    [[(_, value)]] = take_steps(follower, 1)
    assert value == kv_pb2.KeyValue(key=b"b").SerializeToString()


@pytest.mark.parametrize(("revision", "is_behind"), [(5, False), (6, True)])
def test_a_revision_that_was_seen_but_not_received_is_remembered(revision, is_behind, times):
    client = cluster_after_4(rpc.WatchResponse(events=[put(b"a", 5)]), EtcdError("gone"), revision=revision)
    follower = follower_of(times, client)
    list(take_steps(follower, 2))
    assert follower.failure and follower.is_behind == is_behind
