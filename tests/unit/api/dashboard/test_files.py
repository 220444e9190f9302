import re
from graphlib import TopologicalSorter

from etcdkit.api.dashboard.files import FOLDER, read_file


def test_only_the_files_of_the_page_are_served() -> None:
    assert read_file("") is not None and read_file("") == read_file("index.html")
    found = read_file("pages/keys.js")
    assert found is not None and found[1] == "text/javascript; charset=utf-8"
    for name in ("../app.py", "../files.py", "pages", "nothing", "/etc/passwd", "pages/../index.html"):
        assert read_file(name) is None, name


def test_text_never_becomes_html_and_nothing_comes_from_elsewhere() -> None:
    for path in FOLDER.rglob("*.*"):
        text = path.read_text()
        assert not re.search(r"innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\(|new Function", text), (
            path
        )
        assert not re.findall(
            r'(?:src|href)="(?:https?:)?//|url\(|@import|^import .* from "(?!\.)', text, re.MULTILINE
        ), path


def test_no_modules_import_each_other():
    imports = {
        path.resolve(): [(path.parent / name).resolve() for name in re.findall(r'from "(\..*)";', path.read_text())]
        for path in FOLDER.rglob("*.js")
    }
    assert set(TopologicalSorter(imports).static_order()) == set(imports)


def test_the_page_is_small() -> None:
    assert sum(path.stat().st_size for path in FOLDER.rglob("*.*")) < 200_000
