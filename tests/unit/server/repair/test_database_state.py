"""Which states a directory has, and what each lacks."""

from pathlib import Path

from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.database_state import DatabaseState, find_states
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.bolt.rewrite import rewrite_bolt
from etcdkit.storage.schema import buckets
from tests.unit.cli.etcdutl.member_files import write_member


def test_a_whole_store_comes_first_and_can_be_opened(tmp_path: Path) -> None:
    write_member(tmp_path)
    data_dir = DataDir(tmp_path)
    with StoreReader(data_dir.db) as reader:
        rewrite_bolt(reader, data_dir.imported_db, {})
    store, file = find_states(data_dir, data_dir.db)
    assert store.is_openable and store.is_whole
    assert (store.index, store.revision) == (file.index, file.revision) == (3, 4)
    assert file.name == str(data_dir.imported_db)


def test_of_a_damaged_store_both_states_are_shown(tmp_path: Path) -> None:
    write_member(tmp_path / "data")
    data_dir = DataDir(tmp_path / "data")
    data = data_dir.db
    data.write_bytes(bytes(4096) + data.read_bytes()[4096:])
    states = list(find_states(data_dir, data_dir.db))
    assert states and not any(state.is_openable for state in states)

    backend = Backend.open(tmp_path / "copy")
    states[0].copy_to(backend)
    assert len(backend.scan(buckets.KEY, b"", None)) in (0, 3)
    assert backend.consistent_index == states[0].index
    backend.close()


def test_a_folder_without_a_database(tmp_path: Path) -> None:
    assert list(find_states(DataDir(tmp_path), None)) == []
    assert DatabaseState(name="", read=lambda take: None).is_whole
