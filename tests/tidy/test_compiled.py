"""tools/compiled.py: a compiled module that its source has left behind does not go unnoticed."""

from pathlib import Path

import pytest

from tools.compiled import REPOSITORY, SUFFIX, Compiled


def checkout(root: Path) -> Path:
    """Make a checkout with one source to compile and one extension that is none of ours to remove."""
    package = root / "src" / "etcdkit"
    package.mkdir(parents=True)
    (root / "tools").mkdir()
    (root / "tools/compiled.toml").write_text('log = ["src/etcdkit/hot.py"]\n')
    (package / "hot.py").write_text("ANSWER = 42\n")
    (package / f"binding{SUFFIX}").touch()
    return package


def test_every_source_named_is_there() -> None:
    for group, sources in Compiled().groups().items():
        assert sources == sorted(set(sources)), group
        for source in sources:
            assert (REPOSITORY / source).is_file(), source


def test_what_was_compiled_from_other_sources_is_stale(tmp_path: Path) -> None:
    package = checkout(tmp_path)
    compiled = Compiled(tmp_path)
    assert not compiled.is_stale(), "nothing is compiled"

    (package / f"hot{SUFFIX}").touch()
    assert compiled.is_stale(), "nobody knows from what"

    compiled.note()
    assert not compiled.is_stale()

    (package / "hot.py").write_text("ANSWER = 43\n")
    assert compiled.is_stale()


@pytest.mark.parametrize(
    "statement",
    [
        "import etcdkit.limits",
        "from etcdkit.limits import SIZE",
        "from etcdkit import (\n    hot,\n    limits,\n)",
        "if TYPE_CHECKING:\n    from etcdkit.between import SIZE",
    ],
)
def test_a_change_in_an_imported_module_makes_the_build_stale(tmp_path, statement):
    package = checkout(tmp_path)
    (package / "hot.py").write_text(statement)
    (package / "between").mkdir()
    (package / "between/__init__.py").write_text("from etcdkit.limits import SIZE\n")
    (package / "limits.py").write_text("SIZE: Final = 1\n")
    (package / f"hot{SUFFIX}").touch()
    compiled = Compiled(tmp_path)
    compiled.note()

    (package / "unrelated.py").write_text("SIZE: Final = 2\n")
    assert not compiled.is_stale()

    (package / "limits.py").write_text("SIZE: Final = 2\n")
    assert compiled.is_stale()

    compiled.note()
    assert not compiled.is_stale()


def test_a_source_that_moved_leaves_no_module_behind(tmp_path: Path) -> None:
    package = checkout(tmp_path)
    compiled = Compiled(tmp_path)
    old = package / f"hot{SUFFIX}"
    old.touch()
    compiled.note()
    (package / "hot.py").rename(package / "warm.py")

    compiled.remove()

    assert not old.exists()


def test_removing_leaves_the_sources_and_other_extensions(tmp_path: Path) -> None:
    package = checkout(tmp_path)
    for name in ("hot", "log__mypyc"):
        (package / f"{name}{SUFFIX}").touch()

    Compiled(tmp_path).remove()

    assert sorted(path.name for path in package.iterdir()) == [f"binding{SUFFIX}", "hot.py"]
