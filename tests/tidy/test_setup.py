"""tools/setup.sh: each step runs only if it is needed. setup.py: it says what a build lacks, and needs."""

import os
import runpy
import shutil
import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path

import pytest

from tests.support.patience import PATIENCE_SECONDS
from tools.compiled import REPOSITORY

pytestmark = pytest.mark.slow

# In place of each Python: records installations and builds, and does to the files what the real steps do.
RECORDER = """
case "$*" in
  *version_info*) [ ! -f old-python ] ;;
  *"import pip") [ ! -f no-pip ] ;;
  "-m ensurepip"*) [ ! -f no-ensurepip ] && rm no-pip && echo pip >>steps ;;
  *"install pip") exit 1 ;;
  *get_path*) echo include ;;
  *"pip-1.whl/pip install"*) rm ../../no-pip && echo pip-from-debian >>../../steps ;;
  *"install --editable"*)
    if [ -f no-wheel ] && [ -f no-header ]; then echo libraries-failed >>steps; exit 1; fi
    echo libraries >>steps ;;
  *"venv --without-pip"*) mkdir -p .venv/build/bin && cp "$0" .venv/build/bin/python ;;
  *"compiled.py requirements"*) shift 2; echo "$@" ;;
  *"build/bin/python install"*) shift 7; echo "$@" >>downloads ;;
  *build_ext*)
    mkdir -p src/etcdkit/transport/http2 && touch src/etcdkit/transport/http2/_nghttp2.abi.so
    [ "$ETCDKIT_PURE" = 1 ] && echo binding >>steps || echo mypyc >>steps ;;
  *import_all.py) echo libraries >>bytecode ;;
  *compileall*) echo sources >>bytecode ;;
  *"compiled.py digest") cat hot.py ;;
  *"compiled.py remove") rm -f build/compiled-sources.sha256 ;;
  *"compiled.py note") mkdir -p build && touch build/compiled-sources.sha256 ;;
esac
"""
# It installs only once pip has begun, so a script that runs them in turn does not get its header.
APT = f"""
case "$*" in
  install*) timeout {PATIENCE_SECONDS} sh -c 'until grep -q libraries steps; do sleep 0.01; done' &&
    [ ! -f no-network ] && rm -f no-header && echo apt >>steps ;;
  *download*) touch python3-pip-whl_1_all.deb ;;
esac
"""
BINDING = "src/etcdkit/transport/http2/_nghttp2.abi.so"
PROGRAMS = {
    "python": RECORDER,
    "apt-get": APT,
    "dpkg-deb": "mkdir -p usr/share/python-wheels && touch usr/share/python-wheels/pip-1.whl",
    "id": "[ -f is-root ] && echo 0 || echo 1000",
    "cc": "[ ! -f no-compiler ] && { [ ! -f no-header ] || ! grep -q nghttp2; }",
}


@pytest.fixture
def run_script(tmp_path: Path):
    """Run the script in a checkout without sources. Files such as `no-header` say what the machine lacks."""
    programs = tmp_path / ".venv" / "bin"
    programs.mkdir(parents=True)
    (tmp_path / "tools").mkdir()
    (tmp_path / "hot.py").write_text("1")
    shutil.copy(REPOSITORY / "tools" / "setup.sh", tmp_path / "tools")
    for name, script in PROGRAMS.items():
        (programs / name).write_text(f"#!/bin/sh\n{script}")
        (programs / name).chmod(0o755)

    def run(want: str, **variables: str) -> subprocess.CompletedProcess[str]:
        (tmp_path / "steps").write_text("")
        environment = {"PATH": f"{programs}:{os.defpath}", "PYTHON": "python", "CC": "cc", **variables}
        command = [tmp_path / "tools" / "setup.sh", want]
        return subprocess.run(command, env=environment, check=False, capture_output=True, text=True)

    return run


@pytest.fixture
def set_up(run_script, tmp_path: Path):
    """Return the steps that the script took, and whether it says "uncompiled" or "h2"."""

    def run(want: str, **variables: str) -> list[str]:
        done = run_script(want, **variables)
        assert done.returncode == 0, done.stderr
        notes = ["uncompiled"] * ("`make build`" in done.stderr) + ["h2"] * ("run on h2" in done.stderr)
        return sorted((tmp_path / "steps").read_text().split()) + notes

    return run


def test_a_first_run_compiles_only_the_binding_and_no_step_is_repeated(set_up, tmp_path: Path) -> None:
    assert set_up("run") == ["binding", "libraries", "uncompiled"]
    assert set_up("run") == ["uncompiled"]
    assert set_up("run", ETCDKIT_PURE="0") == ["mypyc"]
    assert set_up("dev") == ["libraries"]
    assert set_up("run") == []

    (tmp_path / "hot.py").write_text("2")
    assert set_up("run") == ["mypyc"]


def test_the_bytecode_of_libraries_is_saved_after_each_installation(set_up, tmp_path):
    for want in ("run", "run", "dev"):
        set_up(want)

    assert (tmp_path / "bytecode").read_text().split() == ["sources", "libraries", "sources", "sources", "libraries"]


def test_a_binding_that_was_deleted_is_built_again(set_up, tmp_path):
    set_up("run")
    (tmp_path / BINDING).unlink()

    assert set_up("run") == ["binding", "uncompiled"]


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


def test_mypy_is_downloaded_only_when_it_compiles(set_up, tmp_path):
    set_up("run")
    assert (tmp_path / "downloads").read_text() == "cython\n"

    set_up("dev")
    assert (tmp_path / "downloads").read_text() == "cython\ncython mypyc\n"


@pytest.mark.parametrize("lack", ["no-compiler", "no-header"])
def test_it_goes_on_without_compiling_and_compiles_once_it_can(set_up, tmp_path, lack):
    (tmp_path / lack).touch()
    assert set_up("run") == ["libraries", "h2"]
    assert set_up("dev") == ["libraries", "h2"]
    assert not (tmp_path / "downloads").exists()

    (tmp_path / lack).unlink()
    assert set_up("run") == ["binding", "uncompiled"]


def test_without_a_compiler_a_build_stays_until_it_is_stale(set_up, tmp_path):
    set_up("dev")
    (tmp_path / "no-compiler").touch()
    assert set_up("dev") == []

    (tmp_path / "hot.py").write_text("2")
    assert set_up("dev") == ["uncompiled"]
    assert not (tmp_path / "build/compiled-sources.sha256").exists()


def test_without_a_compiler_the_binding_stays_until_its_own_source_changes(set_up, run_script, tmp_path):
    set_up("run")
    binding = tmp_path / BINDING
    (tmp_path / "no-compiler").touch()

    assert run_script("run", ETCDKIT_PURE="0").returncode == 1
    assert set_up("dev") == ["libraries", "uncompiled"] and binding.exists()

    binding.with_name("_nghttp2.pyx").write_text("2")
    assert set_up("run") == ["h2"] and not binding.exists()


@pytest.mark.parametrize(
    ("lack", "packages"), [("no-compiler", "gcc libc6-dev python3-dev libnghttp2-dev"), ("no-header", "libnghttp2-dev")]
)
def test_a_build_that_is_asked_for_fails_and_names_all_missing_packages(run_script, tmp_path, lack, packages):
    (tmp_path / lack).touch()

    done = run_script("run", ETCDKIT_PURE="0")

    assert done.returncode == 1 and done.stderr.endswith(f"sudo apt-get install {packages}\n")


@pytest.mark.parametrize(
    ("other_lack", "steps"),
    [
        ("nothing", ["apt", "binding", "libraries", "uncompiled"]),
        ("no-wheel", ["apt", "binding", "libraries", "libraries-failed", "uncompiled"]),
        ("no-network", ["libraries", "h2"]),
    ],
)
def test_root_installs_debians_packages_beside_pythons(set_up, tmp_path, other_lack, steps):
    for name in ("is-root", "no-header", other_lack):
        (tmp_path / name).touch()

    assert set_up("run") == steps


def test_libraries_that_cannot_be_installed_end_it(run_script, tmp_path):
    for name in ("no-header", "no-wheel"):
        (tmp_path / name).touch()

    assert run_script("run").returncode == 1


def test_a_python_without_ensurepip_gets_debians_pip_without_root(set_up, tmp_path):
    for name in ("no-pip", "no-ensurepip"):
        (tmp_path / name).touch()

    assert set_up("run") == ["binding", "libraries", "pip-from-debian", "uncompiled"]
    assert not (tmp_path / ".venv/apt").exists()


def test_a_mistyped_python_is_named(run_script):
    done = run_script("run", PYTHON="pyhton3")

    assert (done.returncode, done.stderr) == (1, "PYTHON=pyhton3: there is no such program\n")


def test_an_old_python_is_refused_before_anything_is_installed(run_script, tmp_path):
    (tmp_path / "old-python").touch()
    in_environment = run_script("run")
    (tmp_path / ".venv/bin/python").rename(tmp_path / ".venv/bin/older")
    on_path = run_script("run", PYTHON="older")

    assert in_environment.returncode == 1 and "Python 3.15 or newer: remove .venv" in in_environment.stderr
    assert on_path.returncode == 1 and "Python 3.15 or newer: name it" in on_path.stderr
    assert not (tmp_path / "steps").read_text()


@pytest.mark.needs("cc")
def test_headers_are_looked_for_with_cppflags(run_script, tmp_path):
    (tmp_path / "my headers/nghttp2").mkdir(parents=True)
    (tmp_path / "my headers/nghttp2/nghttp2.h").write_text("void nghttp2_option_set_max_continuations();")

    done = run_script("run", CC=shutil.which("cc"), CPPFLAGS=f"-nostdinc -I'{tmp_path}/my headers'")

    assert "sudo apt-get install libc6-dev python3-dev\n" in done.stderr


def test_other_flags_build_again(set_up):
    set_up("run")

    assert set_up("run", LDFLAGS="-L/a") == ["binding", "uncompiled"]
    assert set_up("run", LDFLAGS="-L/a") == ["uncompiled"]
    assert set_up("run", LDFLAGS="-L/a", CPPFLAGS="-I/a") == ["binding", "uncompiled"]


def test_a_shell_without_the_flags_that_find_libnghttp2_keeps_the_build(set_up, tmp_path):
    assert set_up("dev", CPPFLAGS="-I/a") == ["libraries", "mypyc"]
    (tmp_path / "no-header").touch()
    assert set_up("run") == []

    (tmp_path / "no-header").unlink()
    assert set_up("run", CPPFLAGS="-I/a") == []


@pytest.mark.needs("binding")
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
    compiler.write_text("#!/bin/sh\n! grep -q set_max_continuations\n")
    assert build(str(compiler)) == f"{text}libnghttp2-dev (1.61 or later)\n"


def test_a_wheel_has_nothing_of_earlier_builds(tmp_path):
    shutil.copy(REPOSITORY / "setup.py", tmp_path)
    (tmp_path / "pyproject.toml").write_text('[project]\nname = "toy"\nversion = "1"\n')
    (tmp_path / "src/toy").mkdir(parents=True)

    def build(module):
        (tmp_path / "src/toy" / module).touch()
        command = [sys.executable, "-c", "import setup; setup.build_wheel('dist')"]
        variables = os.environ | {"ETCDKIT_NO_EXTENSIONS": "1"}
        subprocess.run(command, cwd=tmp_path, env=variables, check=True, capture_output=True)
        (tmp_path / "src/toy" / module).unlink()
        with zipfile.ZipFile(next((tmp_path / "dist").iterdir())) as wheel:
            return [name for name in wheel.namelist() if name.startswith("toy/")]

    assert build("old.py") == ["toy/old.py"]
    assert build("new.py") == ["toy/new.py"]


def test_on_macos_the_compiler_is_told_where_homebrew_has_libnghttp2(tmp_path, monkeypatch):
    (tmp_path / "include/nghttp2").mkdir(parents=True)
    (tmp_path / "include/nghttp2/nghttp2.h").touch()
    compiler = tmp_path / "cc"
    compiler.write_text(f'#!/bin/sh\n! grep -q nghttp2 || echo "$@" | grep -qF -e -I{tmp_path}/include\n')
    compiler.chmod(0o755)
    monkeypatch.setenv("CC", str(compiler))
    monkeypatch.setenv("HOMEBREW_PREFIX", str(tmp_path))
    names = runpy.run_path(str(REPOSITORY / "setup.py"))
    assert names["find_missing_packages"]() == ["libnghttp2-dev"]

    monkeypatch.setattr(sys, "platform", "darwin")

    assert names["find_missing_packages"]() == []
    assert names["nghttp2_folders"]("lib") == [f"{tmp_path}/lib"]


@pytest.mark.parametrize(
    ("variables", "wanted"),
    [
        ({}, ["Cython", "mypy", "types-protobuf"]),
        ({"ETCDKIT_PURE": "1"}, ["Cython"]),
        ({"ETCDKIT_NO_EXTENSIONS": "1"}, []),
        ({"CC": "false"}, []),
    ],
)
def test_a_build_asks_only_for_the_compilers_that_it_runs(variables, wanted, tmp_path, monkeypatch):
    compiler = tmp_path / "cc"
    compiler.symlink_to(shutil.which("true"))
    monkeypatch.chdir(REPOSITORY)
    for name, value in ({"CC": str(compiler), "ETCDKIT_PURE": "0", "ETCDKIT_NO_EXTENSIONS": ""} | variables).items():
        monkeypatch.setenv(name, value)
    backend = runpy.run_path("setup.py")

    for hook in ("get_requires_for_build_wheel", "get_requires_for_build_editable"):
        assert [pin.partition("==")[0] for pin in backend[hook]()] == wanted


def test_mypyc_is_the_mypy_of_make_check():
    settings = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())

    assert set(settings["dependency-groups"]["mypyc"]) <= set(settings["project"]["optional-dependencies"]["dev"])
