"""The metrics file, in the text format of Prometheus."""

import os
import re
from pathlib import Path
from urllib.parse import unquote_to_bytes

import pytest
from prometheus_client.parser import text_string_to_metric_families

from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.history import History
from etcdkit.admin.backup.metrics import add_label, format_metrics, read_count
from etcdkit.admin.metrics_file import write_metrics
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


@pytest.mark.parametrize("name", ["main", 'a "b" \\ {c} 0\n', "\xe4\udcff"])
def test_the_label_names_any_folder_and_hides_no_value(tmp_path, name):
    text = add_label(TEXT, Path("/backups", name))
    write_metrics(tmp_path / "b.prom", text)

    samples = [family.samples[0] for family in text_string_to_metric_families(text)]
    assert {each.name.removeprefix("etcd_backup_"): each.value for each in samples} == values_of(TEXT)
    assert {unquote_to_bytes(each.labels["directory"]) for each in samples} == {os.fsencode(f"/backups/{name}")}
    assert read_count(tmp_path / "b.prom", "last_attempt_successful") == 1


def test_the_file_is_replaced_as_a_whole(tmp_path: Path) -> None:
    write_metrics(tmp_path / "x.prom", "an old and longer text\n")
    write_metrics(tmp_path / "x.prom", "new\n")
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
