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


def test_unknown_fields_are_kept(tmp_path):
    file = RecordFile(tmp_path)
    file.update(lost_id=7, lost_index=20)
    file.path.write_text(file.path.read_text().replace("{", '{"later": ["text"], '))

    file.update(differs=True)

    assert file.load() == RepairRecord(lost_id=7, lost_index=20, differs=True)
    assert json.loads(file.path.read_text())["later"] == ["text"]


def test_a_final_newline_has_no_meaning(tmp_path):
    file = RecordFile(tmp_path)
    file.update(lost_id=7, lost_index=20)
    file.path.write_text(file.path.read_text().strip())

    assert file.load() == RepairRecord(lost_id=7, lost_index=20)
