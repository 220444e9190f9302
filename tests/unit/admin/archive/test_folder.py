"""Names of archives."""

from pathlib import Path

from etcdkit.admin.archive.folder import Archive, archive_name, list_archives, parse_name


def test_a_name_tells_time_and_revisions() -> None:
    full = Path("etcd-20260131T120000.123Z-4711.db")
    incremental = Path("etcd-20260131T121000.000Z-4711-4800.db")

    assert parse_name(full) == Archive(1769860800123, None, 4711, full)
    assert parse_name(incremental) == Archive(1769861400000, 4711, 4800, incremental)
    for path in (full, incremental):
        archive = parse_name(path)
        assert archive is not None and archive_name(*archive[:3]) == path.name


def test_other_files_are_no_archives(tmp_path: Path) -> None:
    names = ["etcd-new.part", "etcd_backup.prom", "snapshot.db", "etcd-20261331T120000.000Z-1.db"]
    for name in [*names, "etcd-20260131T120000.000Z-2.db", "etcd-20260130T120000.000Z-1.db"]:
        (tmp_path / name).touch()

    assert [archive.revision for archive in list_archives(tmp_path)] == [1, 2]
