"""Creates a further virtual environment for the tests, as build/env-KIND. The Makefile calls it with .venv's Python.

python tools/environment.py lowest      each library at the lowest version that pyproject.toml admits
python tools/environment.py coverage    every Python process records the lines that it runs
python tools/environment.py release REV etcdkit at that commit, without mypyc; prints the directory of its programs
"""

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import tomllib
from collections.abc import Sequence
from pathlib import Path
from typing import Final

REPOSITORY: Final = Path(__file__).resolve().parent.parent
PROJECT: Final = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["project"]
RECORDER: Final = str(REPOSITORY / "tools" / "record_coverage.py")
START_COVERAGE: Final = f"import pathlib; exec(pathlib.Path({RECORDER!r}).read_text(), {{'__file__': {RECORDER!r}}})"


def lowest_versions() -> list[str]:
    """Return a pin for each library that the product needs."""
    pins = []
    for requirement in [*PROJECT["dependencies"], *PROJECT["optional-dependencies"]["server"]]:
        found = re.match(r"([\w.\[\]-]+)>=([\d.]+)", requirement)
        assert found, f"{requirement} has no lowest version"
        pins.append(f"{found[1]}=={found[2]}")
    return pins


def create(folder: Path, requirements: Sequence[str]) -> None:
    subprocess.run([sys.executable, "-m", "venv", "--clear", folder], check=True)
    pip = [f"{folder}/bin/python", "-m", "pip", "install", "-q", "--disable-pip-version-check"]
    environment = {
        **os.environ,
        "ETCDKIT_PURE": "1",
        # Unlike --no-compile, this also reaches the pip that installs the build's requirements.
        "PIP_COMPILE": "0",
        # Without debug information it builds faster. CFLAGS would replace Python's own flags.
        "CPPFLAGS": f"{os.environ.get('CPPFLAGS', '')} -g0",
    }
    subprocess.run([*pip, *requirements], cwd=REPOSITORY, env=environment, stdout=sys.stderr, check=True)


def create_overlay(folder: Path, requirements: Sequence[str], at_start: str = "") -> None:
    """Create an environment with `requirements` of its own. All else comes from this one, so nothing is built."""
    create(folder, requirements)
    [packages] = folder.glob("lib/*/site-packages")
    (packages / "overlay.pth").write_text(
        f"import site; site.addsitedir({sysconfig.get_path('purelib')!r})\n{at_start}\n"
    )
    for name, target in PROJECT["scripts"].items():
        module, _, function = target.partition(":")
        script = folder / "bin" / name
        script.write_text(f"#!{folder}/bin/python\nimport sys, {module}\nsys.exit({module}.{function}())\n")
        script.chmod(0o755)


def create_release(folder: Path, commit: str) -> None:
    installed = folder / "installed"
    if not installed.exists():
        archive = (
            shutil.which("git")
            and subprocess.run(["git", "archive", commit], cwd=REPOSITORY, stdout=subprocess.PIPE, check=False).stdout
        )
        if not archive:
            print(f"the git history lacks {commit}: the tests with that release are skipped", file=sys.stderr)
            return
        with tempfile.TemporaryDirectory() as source:
            subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
            create(folder, [f"{source}[server]"])
        installed.touch()
    print(folder / "bin")


def main(words: list[str]) -> int:
    build = REPOSITORY / "build"
    match words:
        case ["lowest"]:
            print("installing", *lowest_versions(), flush=True)
            create_overlay(build / "env-lowest", lowest_versions())
        case ["coverage"]:
            shutil.rmtree(build / "coverage", ignore_errors=True)
            (build / "coverage").mkdir(parents=True)
            create_overlay(build / "env-coverage", ["coverage>=7.19"], START_COVERAGE)
        case ["release", commit]:
            create_release(build / f"env-release-{commit}", commit)
        case _:
            print(__doc__, file=sys.stderr)
            return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
