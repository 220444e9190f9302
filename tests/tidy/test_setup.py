"""tools/setup.sh: each step runs only if it is needed. setup.py: it says what a build lacks."""

from __future__ import annotations

import os
import runpy
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tools.compiled import REPOSITORY

# In place of each Python: records installations and builds, and does to the files what the real steps do.
RECORDER = """#!/bin/sh
case "$*" in
  *"import pip") [ ! -f no-pip ] ;;
  "-m ensurepip") rm no-pip && echo pip >>steps ;;
  *"install --editable"*) echo libraries >>steps ;;
  *"venv --without-pip"*) mkdir -p .venv/build/bin && cp "$0" .venv/build/bin/python ;;
  *build_ext*) [ "$ETCDKIT_PURE" = 1 ] && echo binding >>steps || echo mypyc >>steps ;;
  *"compiled.py digest") cat hot.py ;;
  *"compiled.py remove") rm -f build/compiled-sources.sha256 ;;
  *"compiled.py note") mkdir -p build && touch build/compiled-sources.sha256 ;;
esac
"""


@pytest.fixture
def set_up(tmp_path: Path):
    """Run the script in a checkout without sources; return the steps that it took, and whether it says "uncompiled"."""
    (tmp_path / "tools").mkdir()
    (tmp_path / ".venv" / "bin").mkdir(parents=True)
    (tmp_path / "hot.py").write_text("1")
    shutil.copy(REPOSITORY / "tools" / "setup.sh", tmp_path / "tools")
    python = tmp_path / ".venv" / "bin" / "python"
    python.write_text(RECORDER)
    python.chmod(0o755)

    def run(want: str, **variables: str) -> list[str]:
        (tmp_path / "steps").write_text("")
        environment = {name: value for name, value in os.environ.items() if not name.endswith("_PURE")}
        environment |= variables | {"PYTHON": str(python)}
        command = [tmp_path / "tools" / "setup.sh", want]
        said = subprocess.run(command, env=environment, check=True, capture_output=True, text=True).stderr
        return sorted((tmp_path / "steps").read_text().split()) + ["uncompiled"] * ("`make build`" in said)

    return run


def test_a_first_run_compiles_only_the_binding_and_no_step_is_repeated(set_up, tmp_path: Path) -> None:
    assert set_up("run") == ["binding", "libraries", "uncompiled"]
    assert set_up("run") == ["uncompiled"]
    assert set_up("run", ETCDKIT_PURE="0") == ["mypyc"]
    assert set_up("dev") == ["libraries"]
    assert set_up("run") == []

    (tmp_path / "hot.py").write_text("2")
    assert set_up("run") == ["mypyc"]


def test_an_environment_without_pip_gets_it_once(set_up, tmp_path):
    (tmp_path / "no-pip").touch()

    assert set_up("run") == ["binding", "libraries", "pip", "uncompiled"]
    assert set_up("run") == ["uncompiled"]


def test_pure_python_is_remembered_until_it_is_turned_off(set_up) -> None:
    assert set_up("dev") == ["libraries", "mypyc"]
    assert set_up("dev", ETCDKIT_PURE="1") == ["binding", "uncompiled"]
    assert set_up("dev") == ["uncompiled"]
    assert set_up("dev", ETCDKIT_PURE="0") == ["mypyc"]
    assert set_up("dev") == []
    assert set_up("dev", ETCDPY_PURE="1") == ["binding", "uncompiled"]


@pytest.mark.parametrize("has_compiler", [False, True])
def test_all_missing_packages_are_named_at_once(tmp_path, has_compiler):
    for name in ("bash", "dirname", "id"):
        (tmp_path / name).symlink_to(shutil.which(name))
    if has_compiler:  # one that finds no header
        (tmp_path / "cc").symlink_to(shutil.which("false"))

    script = REPOSITORY / "tools/setup.sh"
    done = subprocess.run([script], env={"PATH": tmp_path}, capture_output=True, text=True, check=False)

    packages = "libc6-dev libnghttp2-dev python3 python3-venv python3-dev"
    assert done.returncode == 1
    assert done.stderr.endswith(f"install {packages}\n" if has_compiler else f"install gcc {packages}\n")


def test_a_mistyped_python_is_named():
    environment = os.environ | {"PYTHON": "pyhton3"}
    done = subprocess.run([REPOSITORY / "tools/setup.sh"], env=environment, capture_output=True, text=True, check=False)

    assert (done.returncode, done.stderr) == (1, "PYTHON=pyhton3: there is no such program\n")


def test_headers_are_looked_for_with_cppflags(tmp_path):
    for name in ("bash", "dirname", "id", "cc"):
        (tmp_path / name).symlink_to(shutil.which(name))
    (tmp_path / "my headers/nghttp2").mkdir(parents=True)
    (tmp_path / "my headers/nghttp2/nghttp2.h").touch()

    environment = {"PATH": tmp_path, "CPPFLAGS": f"-nostdinc -I'{tmp_path}/my headers'"}
    done = subprocess.run([REPOSITORY / "tools/setup.sh"], env=environment, capture_output=True, text=True, check=False)

    assert done.stderr.endswith("install libc6-dev python3 python3-venv python3-dev\n")


def test_other_flags_build_again(set_up):
    set_up("run")

    assert set_up("run", LDFLAGS="-L/a") == ["binding", "uncompiled"]
    assert set_up("run", LDFLAGS="-L/a") == ["uncompiled"]
    assert set_up("run", LDFLAGS="-L/a", CPPFLAGS="-I/a") == ["binding", "uncompiled"]


def test_only_the_c_files_that_have_changed_are_compiled(tmp_path: Path) -> None:
    pytest.importorskip("setuptools")
    toy = '[Extension("toy", ["a.c", "b.c"], depends=["both.h"])]'
    (tmp_path / "setup.py").write_text(
        (REPOSITORY / "setup.py").read_text().replace("make_extensions() if", f"{toy} if")
    )
    (tmp_path / "cc").write_text('#!/bin/sh\necho "$@" >>calls\nexec cc "$@"\n')
    (tmp_path / "cc").chmod(0o755)

    def build(*changed: str) -> list[str]:
        for path in tmp_path.rglob("*"):  # a second passes
            os.utime(path, (path.stat().st_mtime - 2,) * 2)
        for name in changed:
            (tmp_path / name).write_text(f"int {name[0]}_{len(changed)};")
        (tmp_path / "calls").write_text("")
        command = [sys.executable, "setup.py", "build_ext", "--build-lib=out"]
        subprocess.run(command, cwd=tmp_path, env=os.environ | {"CC": "./cc"}, check=True, capture_output=True)
        return sorted(word for word in (tmp_path / "calls").read_text().split() if word.endswith(".c"))

    assert build("a.c", "b.c", "both.h") == ["a.c", "b.c"]
    assert build() == []
    assert build("b.c") == ["b.c"]
    (library,) = (tmp_path / "out").iterdir()
    assert b"a_3" in library.read_bytes() and b"b_1" in library.read_bytes()
    assert build("both.h") == ["a.c", "b.c"]


def test_who_cannot_compile_is_told_what_is_missing(tmp_path: Path) -> None:
    def build(compiler: str) -> str:
        """Return what a build prints, which ends before anything is written."""
        command = [sys.executable, "setup.py", "build_ext"]
        done = subprocess.run(
            command, cwd=REPOSITORY, env=os.environ | {"CC": compiler}, capture_output=True, text=True, check=False
        )
        assert (done.returncode, done.stdout) == (1, "")
        return done.stderr

    text = "etcdkit's server cannot be compiled: this machine lacks (Debian's names) "
    assert build(str(tmp_path / "no-compiler")) == f"{text}gcc libc6-dev python3-dev libnghttp2-dev\n"
    # A compiler that finds all headers but one.
    compiler = tmp_path / "cc"
    compiler.write_text("#!/bin/sh\n! grep -q nghttp2\n")
    compiler.chmod(0o755)
    assert build(str(compiler)) == f"{text}libnghttp2-dev\n"


def test_on_macos_the_compiler_is_told_where_homebrew_has_libnghttp2(tmp_path, monkeypatch):
    (tmp_path / "include/nghttp2").mkdir(parents=True)
    (tmp_path / "include/nghttp2/nghttp2.h").touch()
    compiler = tmp_path / "cc"
    compiler.write_text(f'#!/bin/sh\n! grep -q nghttp2 || echo "$@" | grep -qF -e -I{tmp_path}/include\n')
    compiler.chmod(0o755)
    monkeypatch.setenv("CC", str(compiler))
    monkeypatch.setenv("HOMEBREW_PREFIX", str(tmp_path))
    monkeypatch.setattr("setuptools.setup", lambda **settings: None)
    monkeypatch.setattr(sys, "argv", ["setup.py"])
    names = runpy.run_path(str(REPOSITORY / "setup.py"))
    assert names["find_missing_packages"]() == ["libnghttp2-dev"]

    monkeypatch.setattr(sys, "platform", "darwin")

    assert names["find_missing_packages"]() == []
    assert names["nghttp2_folders"]("lib") == [f"{tmp_path}/lib"]
