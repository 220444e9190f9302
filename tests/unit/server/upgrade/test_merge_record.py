"""The two files of the repair record become one, and no guard gets weaker."""

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.base.log import silent_logger
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.upgrade.steps import upgrade
from tests.unit.server.upgrade.old_directories import write_split_record

DETAILS = {"lost_index": 1, "origin_id": 7}


def merge(data_dir):
    upgrade(data_dir, silent_logger())
    assert not (data_dir.member / "self-repair-details.json").exists()
    return data_dir.record.load()


def is_strictest(record):
    return record.is_log_short(member_id=7, last_index=100) and record.is_unconfirmed_copy(7)


def test_the_details_are_kept(tmp_path):
    data_dir = DataDir(tmp_path)
    write_split_record(data_dir, DETAILS)
    record = merge(data_dir)
    assert (record.lost_id, record.lost_index, record.origin_id, record.repair_times) == (7, 1, 7, (1,))


@pytest.mark.parametrize("details", ["", "[]", DETAILS | {"version": 2}, DETAILS | {"donor_id": "text"}])
def test_without_usable_details_the_guards_hold(tmp_path, details):
    data_dir = DataDir(tmp_path)
    second = write_split_record(data_dir, details)
    content = second.read_bytes()
    data_dir.record.update(**DETAILS)  # as from before a rollback

    assert second.read_bytes() == content and is_strictest(merge(data_dir))


def test_details_from_before_a_rollback_to_0_5_0_are_dropped(tmp_path):
    data_dir = DataDir(tmp_path)
    write_split_record(data_dir, DETAILS)
    data_dir.record.path.write_text(data_dir.record.path.read_text().strip())
    assert is_strictest(merge(data_dir))


def test_details_without_their_record_are_dropped(tmp_path):
    data_dir = DataDir(tmp_path)
    write_split_record(data_dir, DETAILS)
    data_dir.record.path.unlink()
    assert merge(data_dir).origin_id == 0 and not data_dir.record.path.exists()


def test_a_corrupt_record_stays_corrupt(tmp_path):
    data_dir = DataDir(tmp_path)
    second = write_split_record(data_dir, DETAILS)
    data_dir.record.path.write_text("{\n")

    upgrade(data_dir, silent_logger())

    with pytest.raises(StorageError, match="Delete the file"):
        data_dir.record.load()
    assert second.exists()
