"""Virtual environments of foreign client libraries, one each, below `.clients/` of the checkout.

Rules
  * A client's dependencies never meet ours, nor another client's: some want an old protobuf.
  * An environment is made when a test first asks for it, and kept; its stamp holds what was asked for, so other
    versions make it anew. Test processes that ask at the same time wait for the one that makes it.
  * Versions are pinned: what is tested is what the client did when it was looked at.
"""

from __future__ import annotations

import fcntl
import json
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.support.patience import INSTALL_SECONDS
from tests.support.reference import REPOSITORY

FOLDER: Final = REPOSITORY / ".clients"
# For tests of an installation, which need neither byte code nor fast machine code. PIP_NO_COMPILE=1 would compile.
QUICK_INSTALL: Final = {"PIP_COMPILE": "0", "CFLAGS": "-O0"}
CLIENT_REQUIREMENTS: Final = {
    "aetcd": ("aetcd==1.0.0", "grpcio==1.86.1"),
    "etcd3gw": ("etcd3gw==2.7.0",),
    # The newest of each that it still works with.
    "etcd3": ("etcd3==0.12.0", "protobuf<4", "tenacity<7", "grpcio==1.86.1"),
}


def python_with_client(name: str) -> str:
    """Return an interpreter that has this client library."""
    return str(python_environment(name, *CLIENT_REQUIREMENTS[name]) / "bin/python")


def uv_folder() -> Path:
    """Return the folder with the installer `uv`."""
    return python_environment("uv", "uv==0.13.8") / "bin"


def python_environment(name: str, *requirements: str) -> Path:
    """Return the folder of a virtual environment that holds `requirements`; its programs are in bin/."""
    folder = FOLDER / name
    # Its scripts contain their path, so a checkout that has moved needs a new one.
    with _making(name, [sys.version, str(folder), *requirements]) as wanted:
        if wanted:
            shutil.rmtree(folder, ignore_errors=True)
            _run([sys.executable, "-m", "venv", "--without-pip", str(folder)])
            pip = [sys.executable, "-m", "pip", "--python", str(folder / "bin/python")]
            _run([*pip, "install", "-q", "--disable-pip-version-check", "--no-compile", *requirements])
    return folder


def node_environment(name: str, npm: str, *requirements: str) -> Path:
    """Return a folder whose node_modules hold `requirements`."""
    folder = FOLDER / name
    with _making(name, [npm, *requirements]) as wanted:
        if wanted:
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir(parents=True)
            (folder / "package.json").write_text(json.dumps({"name": "clients", "private": True}))
            _run([npm, "install", "--no-audit", "--no-fund", "--no-save", "--prefix", str(folder), *requirements])
    return folder


def java_environment(name: str, project: Path, source: Path) -> str:
    """Return a class path with the compiled `source`, and with the dependencies of the Maven `project`."""
    folder = FOLDER / name
    with _making(name, [project.read_text(), source.read_text()]) as wanted:
        if wanted:
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir(parents=True)
            shutil.copy(project, folder / "pom.xml")
            goal = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"
            _run(["mvn", "--batch-mode", "--quiet", "--file", str(folder), goal, f"-DoutputDirectory={folder}"])
            _run(["javac", "-cp", f"{folder}/*", "-d", str(folder), str(source)])
    return f"{folder}:{folder}/*"


@contextmanager
def _making(name: str, asked: Sequence[str]) -> Iterator[bool]:
    """Give whether the environment must be made, and hold off others meanwhile; note that it was made."""
    FOLDER.mkdir(exist_ok=True)
    stamp, text = FOLDER / f"{name}.stamp", "\n".join(asked)
    with (FOLDER / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        wanted = not stamp.exists() or stamp.read_text() != text
        if wanted:
            stamp.unlink(missing_ok=True)
        yield wanted
        stamp.write_text(text)


def _run(command: Sequence[str]) -> None:
    done = subprocess.run(command, capture_output=True, text=True, timeout=INSTALL_SECONDS, check=False)
    if done.returncode:
        raise RuntimeError(f"{' '.join(command)}: {done.stdout}{done.stderr}")
