"""A raised revision: one record without a key, after all others, and everything before it compacted."""

from collections.abc import Iterator
from datetime import datetime
from pathlib import Path

import pytest

from etcdkit.server.bootstrap.from_snapshot import plan_restore, write_restore
from etcdkit.server.bootstrap.new_cluster import plan_new_cluster
from etcdkit.server.bootstrap.revision_bump import RaisedSource, find_newest_revision, propose_revision, read_clock
from etcdkit.server.datadir.layout import DataDir
from etcdkit.state.mvcc.key_value import encode_key_value
from etcdkit.state.mvcc.store import Store
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.bolt.writer import BoltWriter
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.storage.stored import open_or_import

RECORDS = [(encode_revision(number, 0), encode_key_value(b"k", 2, number, number - 1, b"v", 0)) for number in (2, 3, 4)]


class Records:
    page_bytes = 4096

    def bucket_names(self) -> list[bytes]:
        return list(buckets.NAMES)

    def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
        return iter([RECORDS[:2], RECORDS[2:]] if bucket == b"key" else [])

    def find_last(self, bucket: bytes) -> Item | None:
        return RECORDS[-1] if bucket == b"key" else None


def test_only_the_revisions_get_one_more_record() -> None:
    assert find_newest_revision(Records()) == 4
    raised = RaisedSource(Records(), 104)
    assert list(raised.iterate(b"key"))[-1] == [(encode_revision(104, 0), b"")]
    assert list(raised.iterate(b"lease")) == []


def test_the_bump_begins_at_a_compaction_that_has_removed_the_newest_records() -> None:
    class Compacted(Records):
        def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
            if bucket == b"meta":
                return iter([[(b"scheduledCompactRev", encode_revision(900, 0))]])
            return super().iterate(bucket)

    assert find_newest_revision(Compacted()) == 900


def test_a_restored_member_goes_on_from_the_raised_revision(tmp_path: Path) -> None:
    with open(tmp_path / "saved", "wb") as file:
        writer = BoltWriter(file)
        writer.add_bucket(b"key", [RECORDS])
        writer.finish()
    with plan_restore(tmp_path / "saved", DataDir(tmp_path / "data"), check_hash=False, bump_revision=100) as plan:
        assert (plan.latest_revision, plan.record.revision) == (4, 104) and not plan.target.db.exists()
        write_restore(plan, plan_new_cluster({"a": ("http://a:1",)}, "a", "token"))
    backend = open_or_import(tmp_path / "data/member")
    try:
        store = Store(backend)
        store.restore()
        assert (store.current_revision, store.compact_revision) == (104, 104)
        assert store.put(b"k", b"w").revision == 105
    finally:
        backend.close()


@pytest.mark.parametrize(
    ("moment", "revision"),
    [
        ("1970-01-01T00:00:00Z", 0),
        ("2026-01-01T00:00:01.5Z", 15_000),
        ("2027-01-01T00:00:00Z", 315_360_000_000),
        ("2999-01-01T00:00:00Z", 9 * 10**13),
    ],
)
def test_a_clock_gives_10_000_revisions_a_second_and_stays_below_14_digits(moment, revision):
    assert read_clock(int(datetime.fromisoformat(moment).timestamp() * 1000) * 10**6) == revision


@pytest.mark.parametrize(
    ("bumped", "time", "former_time", "proposed"),
    [
        (1_000, 5_000, 0, 5_000),
        (9_000, 5_000, 0, 9_000),
        (9_000, 5_000, 4_000, 10_000),  # a backup of a restored cluster keeps its lead
        (9_000, 5_001, 4_000, 10_001),
        (9_000, 3_000, 4_000, 9_000),  # the clock is behind
        (10**14 - 5, 5_000, 1, 10**14 - 5),
    ],
)
def test_the_first_start_raises_the_revision_with_the_clock(bumped, time, former_time, proposed):
    assert propose_revision(bumped=bumped, time=time, former_time=former_time) == proposed
