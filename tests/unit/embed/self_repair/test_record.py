"""The daily limit of repairs, and a record that cannot be read."""

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.embed.self_repair.record import DAY_SECONDS, RecordFile

NOW = 10**9


def test_three_repairs_a_day(tmp_path):
    for minute in range(3):
        assert RecordFile(tmp_path).load().may_repair(NOW)
        RecordFile(tmp_path).count_repair(NOW + 60 * minute)
    record = RecordFile(tmp_path).load()

    assert not record.may_repair(NOW + DAY_SECONDS - 1)
    assert not record.may_repair(NOW - 3600)
    assert record.may_repair(NOW + DAY_SECONDS)
    assert record.may_repair(NOW - 365 * DAY_SECONDS)


@pytest.mark.parametrize("content", [b"", b"\xff", b"[]", b'{"lost_ie":1}', b'{"lost_id":"1"}', b'{"repair_times":1}'])
def test_a_corrupt_record_does_not_count_as_none(tmp_path, content):
    file = RecordFile(tmp_path)
    file.path.write_bytes(content)

    with pytest.raises(StorageError, match="Delete the file"):
        file.load()
