"""The offline commands know the repairs and the guards of a start."""

import json
import os

import pytest

from etcdkit.admin.advice import COMPLETE, report_of
from etcdkit.base.invariant import StorageError
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import get_database
from etcdkit.server.datadir.refusal import StartRefusal
from etcdkit.server.datadir.store_id import read_id_file
from etcdkit.server.repair.export_data_dir import export_data_dir
from etcdkit.server.repair.rescue import rescue
from etcdkit.server.upgrade.recognise import inspect
from tests.support.server.members import follow, serve, utl

pytestmark = pytest.mark.slow(order=5)


@pytest.fixture
def data_dir(tmp_path):
    serve(tmp_path, "first", "second", snapshot_count=1)
    return DataDir(tmp_path / "data")


def predict(data_dir, capfd):
    capfd.readouterr()
    utl("inspect", data_dir.path, "-w", "json")
    return json.loads(capfd.readouterr().out)["start"]


def test_a_repair_is_predicted_until_the_daily_limit(data_dir, capfd):
    os.truncate(data_dir.db, 9000)
    start = predict(data_dir, capfd)
    assert (start["action"], start["step"]) == ("repair", "rebuild") and "restore" not in start["details"]
    with pytest.raises(StartRefusal, match="First start the member"):
        get_database(inspect(data_dir))

    for _ in range(3):
        data_dir.record.count_repair(data_dir.db.stat().st_mtime)
    start = predict(data_dir, capfd)
    assert start["action"] == "refuse" and "allow-repairs" in start["repair_obstacle"]


def test_a_store_that_differs_is_barred_until_it_is_accepted(data_dir, tmp_path, capfd):
    data_dir.record.update(differs=True)
    utl("defrag", f"--data-dir={data_dir.path}")

    assert predict(data_dir, capfd)["reason"] == "store differs"
    with rescue(data_dir, tmp_path / "scratch") as rescued:
        assert "differs from that of a peer" in report_of(rescued) and COMPLETE not in report_of(rescued)
    with pytest.raises(StartRefusal) as refused:
        get_database(inspect(data_dir))

    follow(refused.value)
    assert predict(data_dir, capfd)["action"] == "open"


def test_an_export_is_refused_until_the_log_has_its_entries_again(data_dir, tmp_path):
    log = inspect(data_dir).log
    data_dir.record.update(lost_id=log.member_id, lost_index=log.last_index + 1)

    with pytest.raises(StorageError, match="this member has lost log entries, and upstream"):
        export_data_dir(data_dir, tmp_path / "export")
    assert not (tmp_path / "export").exists()

    serve(tmp_path, "third")
    export_data_dir(data_dir, tmp_path / "export")
    assert DataDir(tmp_path / "export").db.exists()


def test_an_export_is_refused_until_the_repaired_store_is_accepted(data_dir, tmp_path):
    data_dir.record.count_repair(1, is_unchecked=True)

    with pytest.raises(StorageError, match="no witness has confirmed") as refused:
        export_data_dir(data_dir, tmp_path / "export")

    follow(refused.value)
    export_data_dir(data_dir, tmp_path / "export")
    assert DataDir(tmp_path / "export").db.exists()


def test_a_finished_repair_does_not_hinder_an_export(data_dir, tmp_path, capfd):
    data_dir.record.count_repair(1)

    utl("export-data-dir", tmp_path / "export", f"--data-dir={data_dir.path}")

    assert predict(DataDir(tmp_path / "export"), capfd)["action"] == "import"


def test_a_later_word_in_the_id_file_is_kept_and_is_no_digest(data_dir, tmp_path):
    data_dir.id_file.write_bytes(data_dir.id_file.read_bytes() + b" later=1")
    serve(tmp_path)
    data_dir.db.unlink()

    assert read_id_file(data_dir.id_file).unknown == (b"later=1",)
    assert inspect(data_dir).repair.rebuild_index == 0
