"""Recent keys: pages of an older revision are counted without a walk."""

from pathlib import Path

from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, RangeRequest, RangeResponse
from etcdkit.state.mvcc.recent_keys import KEYS_MAX, RecentKeys
from tests.support.storage.store_on_disk import open_store


def test_there_is_no_count_if_a_part_of_a_revision_was_dropped() -> None:
    recent = RecentKeys()
    for _ in range(KEYS_MAX):
        recent.add(b"a", 5)
    assert recent.find_after(4, b"a", None, KEYS_MAX) == [b"a"] * KEYS_MAX
    assert recent.find_after(4, b"a", None, KEYS_MAX - 1) is None
    recent.add(b"b", 6)

    assert [recent.find_after(revision, b"a", None, KEYS_MAX) for revision in (4, 5, 6)] == [None, [b"b"], []]
    assert recent.find_after(5, b"a", b"b", KEYS_MAX) == []


def test_a_page_takes_few_slices_although_others_have_written(tmp_path: Path) -> None:
    page = RangeRequest(key=b"0", range_end=b"1", limit=10, revision=1001)
    with open_store(tmp_path) as store:
        for number in range(1000):
            store.put(b"%04d" % number, b"")
        store.apply_delete_range(DeleteRangeRequest(key=b"0500", range_end=b"0600"))
        for key in (b"0550", b"0700", b"09 new", b"outside"):
            store.put(key, b"")

        assert RangeResponse.FromString(store.range(page).body).count == 1000
        assert len(list(store.range_steps(page))) < 3

    with open_store(tmp_path) as store:  # no key is recent after a restart
        assert RangeResponse.FromString(store.range(page).body).count == 1000


def test_a_high_limit_does_not_make_a_small_range_large(tmp_path: Path) -> None:
    with open_store(tmp_path) as store:
        store.put(b"a", b"")
        assert not list(store.range_steps(RangeRequest(key=b"a", range_end=b"b", limit=100_000)))


def test_counts_from_a_compacted_revision_on_remain():
    recent = RecentKeys()
    for revision in (4, 5, 5, 6, 7):
        recent.add(b"a", revision)

    recent.drop_until(5)
    recent.drop_until(3)

    assert [recent.count_after(revision) for revision in (4, 5, 6, 7)] == [None, 2, 1, 0]
