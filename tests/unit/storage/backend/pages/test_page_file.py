"""Pages are read without trust; that their items are right is shown by salvage/test_walk.py."""

from pathlib import Path

from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.pages.page_file import LEAF, PageFile, children_of, kind_of, nodes_of


def test_both_metas_are_found_and_noise_is_no_page(tmp_path: Path) -> None:
    Backend.open(tmp_path).close()
    data = tmp_path / "snap/db"
    file = PageFile(data)
    assert len(file.roots) == 2 and file.roots[0] > file.roots[1]
    root = file.read_page(file.roots[0].main_root)
    assert kind_of(root) == LEAF
    assert len(nodes_of(file, root, set())[0]) == 11
    assert kind_of(file.read_page(10**6)) == kind_of(b"\xff" * 4096) == 0
    assert children_of(b"\xff" * 4096) is None
    file.close()

    data.write_bytes(bytes(4096) + data.read_bytes()[4096:])
    file = PageFile(data)
    assert len(file.roots) == 1
    file.close()


def test_an_empty_file(tmp_path: Path) -> None:
    (tmp_path / "data.mdb").touch()
    file = PageFile(tmp_path / "data.mdb")
    assert (file.roots, file.count_pages()) == ([], 0)
    file.close()
