"""Builds the Go programs in `clients/`."""

import os
import shutil
import subprocess
from pathlib import Path

from benchmarks.member import CURRENT_ETCD
from benchmarks.process import BenchError


def can_build_go_clients() -> bool:
    return bool(shutil.which("go")) and CURRENT_ETCD.exists()


def build_go_client(pattern: str, program: Path) -> Path:
    """Build it in the module of tools/build_etcd.sh and with its flags, so the libraries come from Go's cache."""
    if not can_build_go_clients():
        raise BenchError("these clients need Go: install it, and run `tools/build_etcd.sh 3.7.5`")
    sources = sorted((Path(__file__).parent / "clients").glob(pattern))
    built = subprocess.run(
        ["go", "build", "-gcflags=all=-dwarf=false", "-ldflags=-w", "-o", program, *sources],
        cwd=CURRENT_ETCD.parent / "source",
        env={**os.environ, "CGO_ENABLED": "0"},
        capture_output=True,
        text=True,
        check=False,
    )
    if built.returncode:
        raise BenchError(f"{pattern} cannot be built: {built.stderr}")
    return program
