"""Virtual environments of foreign client libraries, one each, below `.clients/` of the checkout.

Rules
  * A client's dependencies never meet ours, nor another client's: some want an old protobuf.
  * An environment is made when a test first asks for it, and kept; its stamp holds what was asked for, so other
    versions make it anew. Test processes that ask at the same time wait for the one that makes it.
  * Versions are pinned: what is tested is what the client did when it was looked at.
"""

import fcntl
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

# Resolved, so that work trees can share it through a link.
FOLDER: Final = (Path(__file__).resolve().parent.parent / ".clients").resolve()
# A package index may be far away, and a busy machine takes minutes to install.
INSTALL_SECONDS: Final = 540.0
CLIENT_REQUIREMENTS: Final = {
    "aetcd": ("aetcd==1.0.0", "grpcio==1.86.1"),
    "etcd-client-py": ("etcd-client-py==0.6.1",),
    "etcd3gw": ("etcd3gw==2.8.0",),
    # The newest of each that it still works with.
    "etcd3": ("etcd3==0.12.0", "protobuf<4", "tenacity<7", "grpcio==1.86.1"),
}
# These clients have no build for our Python.
OLDER_PYTHONS: Final = {"etcd-client-py": "python3.14"}


def python_with_client(name: str) -> str:
    """Return an interpreter that has this client library."""
    python = OLDER_PYTHONS.get(name, sys.executable)
    return str(python_environment(name, *CLIENT_REQUIREMENTS[name], python=python) / "bin/python")


def python_environment(name: str, *requirements: str, python: str = sys.executable) -> Path:
    """Return the folder of a virtual environment that holds `requirements`; its programs are in bin/."""
    folder = FOLDER / name
    # Its scripts contain their path, so a checkout that has moved needs a new one.
    with making(name, [sys.version, str(folder), *requirements]) as wanted:
        if wanted:
            shutil.rmtree(folder, ignore_errors=True)
            run_installer([python, "-m", "venv", "--without-pip", str(folder)])
            pip = [sys.executable, "-m", "pip", "--python", str(folder / "bin/python")]
            run_installer([*pip, "install", "-q", "--disable-pip-version-check", "--no-compile", *requirements])
    return folder


@contextmanager
def making(name: str, asked: Sequence[str]) -> Iterator[bool]:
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


def run_installer(command: Sequence[str]) -> None:
    done = subprocess.run(command, capture_output=True, text=True, timeout=INSTALL_SECONDS, check=False)
    if done.returncode:
        raise RuntimeError(f"{' '.join(command)}: {done.stdout}{done.stderr}")
