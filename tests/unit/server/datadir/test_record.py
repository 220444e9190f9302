"""The daily limit of repairs, the guards, and records that are corrupt or of another release."""

import json

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.server.datadir.record import DAY_SECONDS, RecordFile, RepairRecord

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


def test_allowing_more_repairs_keeps_the_guards(tmp_path):
    file = RecordFile(tmp_path)
    for _ in range(3):
        file.count_repair(NOW, lost_id=7, differs=True, is_unchecked=True)
    file.allow_mark.touch()
    file.accept_mark.touch()

    file.count_repair(NOW)

    assert file.load() == RepairRecord(lost_id=7, differs=True, is_unchecked=True, repairs_total=4, repair_times=(NOW,))
    assert not file.allow_mark.exists() and not file.accept_mark.exists()


@pytest.mark.parametrize("last_index", [0, 1, 19, 20, 21, 10**6])
def test_a_loss_concerns_only_logs_that_lack_the_index(last_index):
    record = RepairRecord().with_loss(member_id=7, index=20).with_loss(member_id=7, index=1)

    assert record.is_log_short(member_id=7, last_index=last_index) == (last_index < 20)
    assert not record.is_log_short(member_id=8, last_index=last_index)


@pytest.mark.parametrize("details", [None, "", "[]", '{"version": 2, "lost_index": 1, "origin_id": 7}'])
def test_without_usable_details_the_guards_hold(tmp_path, details):
    file = RecordFile(tmp_path)
    file.update(lost_id=7, lost_index=1, is_unchecked=True, origin_id=7)
    if details is None:
        file.path.write_text(json.dumps(json.loads(file.path.read_text())))  # as release 0.5.0 writes it
    else:
        file.details_path.write_text(details)

    record = file.load().with_loss(member_id=7, index=1)

    assert record.is_log_short(member_id=7, last_index=100) and record.is_unconfirmed_copy(7)


def test_the_fields_suit_earlier_and_later_releases(tmp_path):
    file = RecordFile(tmp_path)
    file.update(lost_id=7, lost_index=20)
    assert set(json.loads(file.path.read_text())) == {
        *("lost_id", "is_replaced", "corrupt_mtime_ns", "applied_index"),
        *("is_unchecked", "differs", "repairs_total", "repair_times"),
    }
    for path in (file.path, file.details_path):
        path.write_text(path.read_text().replace("{", '{"later": ["text"], '))

    file.update(differs=True)

    assert file.load() == RepairRecord(lost_id=7, lost_index=20, differs=True)
    assert [json.loads(path.read_text())["later"] for path in (file.path, file.details_path)] == [["text"]] * 2
