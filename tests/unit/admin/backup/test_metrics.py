"""The metrics file, in the text format of Prometheus."""

from __future__ import annotations

import os
import re
from pathlib import Path
from urllib.parse import unquote_to_bytes

import pytest
from prometheus_client.parser import text_string_to_metric_families

from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.history import History
from etcdkit.admin.backup.folder import replace_text
from etcdkit.admin.backup.metrics import METRICS_MODE, format_metrics, publish_metrics, write_metrics
from tests.support.monitoring import values_of


def test_a_failure_leaves_the_figures_of_the_newest_archive(tmp_path: Path) -> None:
    (tmp_path / "new").write_bytes(b"12345")
    archives = [Archive(1000, None, 3, tmp_path / "old"), Archive(2500, None, 7, tmp_path / "new")]

    text = format_metrics([History(4, archives)], now=9.0, seconds=1.5, is_successful=False, period_seconds=60)

    assert values_of(text) == {
        "last_attempt_timestamp_seconds": 9,
        "last_attempt_successful": 0,
        "last_attempt_duration_seconds": 1.5,
        "period_seconds": 60,
        "archives": 2,
        "archives_pending": 0,
        "history": 4,
        "newest_timestamp_seconds": 2.5,
        "newest_size_bytes": 5,
        "newest_revision": 7,
    }
    assert len(re.findall(r"(?m)^# TYPE \w+ gauge$", text)) == 10


TEXT = format_metrics([], now=9.0, seconds=1.5, is_successful=True, period_seconds=60)


def files_in(folder):
    return {path.name: path.read_text() for path in folder.iterdir()}


@pytest.mark.parametrize("name", ["main", 'a "b" \\ {c} 0\n', "\xe4\udcff"])
def test_a_file_that_another_backup_hides_gets_a_copy_with_a_label(tmp_path, name):
    for _ in range(2):
        publish_metrics(tmp_path / "b.prom", TEXT, Path("/backups", name), pytest.fail)
        publish_metrics(tmp_path / "a.prom", TEXT, Path("/backups/events"), pytest.fail)

    files = files_in(tmp_path)
    samples = [family.samples[0] for family in text_string_to_metric_families(files.pop("b.labelled.prom"))]
    assert {each.name.removeprefix("etcd_backup_"): each.value for each in samples} == values_of(TEXT)
    assert {unquote_to_bytes(each.labels["directory"]) for each in samples} == {os.fsencode(f"/backups/{name}")}
    assert files == {"a.prom": TEXT, "b.prom": TEXT}, "scripts search these for a line"

    (tmp_path / "a.prom").unlink()
    publish_metrics(tmp_path / "b.prom", TEXT, Path("/backups", name), pytest.fail)
    assert files_in(tmp_path) == {"b.prom": TEXT}


def test_a_copy_that_cannot_be_written_is_only_a_warning(tmp_path):
    (tmp_path / "a.prom").write_text(TEXT)
    (tmp_path / "b.labelled.prom").mkdir()
    warnings = []

    publish_metrics(tmp_path / "b.prom", TEXT, Path("/backups"), warnings.append)

    assert (tmp_path / "b.prom").read_text() == TEXT
    assert len(warnings) == 1 and warnings[0].startswith(f"cannot update {tmp_path}/b.labelled.prom: ")


def test_only_another_backup_in_a_collected_file_causes_a_copy(tmp_path):
    (tmp_path / "apt.prom").write_text("apt_upgrades_pending 1\n")
    names = ["backup.txt", "main.prom", "other.txt"]
    for name in names:
        publish_metrics(tmp_path / name, TEXT, Path("/backups", name), pytest.fail)
    assert sorted(files_in(tmp_path)) == ["apt.prom", *names]


def test_the_file_is_replaced_as_a_whole(tmp_path: Path) -> None:
    replace_text(tmp_path / "x.prom", "an old and longer text\n", METRICS_MODE)
    replace_text(tmp_path / "x.prom", "new\n", METRICS_MODE)
    assert (tmp_path / "x.prom").read_text() == "new\n"
    assert [path.name for path in tmp_path.iterdir()] == ["x.prom"]
    assert (tmp_path / "x.prom").stat().st_mode & 0o777 == 0o644


def test_a_device_is_not_replaced(tmp_path: Path) -> None:
    (tmp_path / "null").symlink_to(os.devnull)
    write_metrics(tmp_path / "null", "text\n")
    assert (tmp_path / "null").is_char_device()


def test_a_link_to_redirected_output_is_not_replaced(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    for descriptor in (1, 2):
        link = tmp_path / str(descriptor)
        link.symlink_to(f"/dev/fd/{descriptor}")
        os.write(descriptor, b"log\n")
        write_metrics(link, f"{descriptor}\n")
        assert link.is_symlink()
    assert capfd.readouterr() == ("log\n1\n", "log\n2\n")
