"""Describes the machine and the versions that were measured."""

import importlib.metadata
import os
import platform
import subprocess
import sys
from pathlib import Path

from benchmarks.h2load import find_h2load
from benchmarks.member import REPOSITORY, Contender
from benchmarks.process import clean_environment


def describe_machine(folder: Path) -> list[str]:
    """Return the description, one line per item, without names of hosts, users or folders."""
    return [
        describe_hardware(folder),
        describe_python(),
        f"etcd: {first_line([str(Contender.ETCD.executable), '--version']).removeprefix('etcd Version: ')}",
        f"load: {first_line([find_h2load(), '--version'])}, and our own client",
    ]


def describe_hardware(folder: Path) -> str:
    return (
        f"machine: {cpu_model()}, {os.cpu_count()} cores, {memory_gib():.0f} GiB, "
        f"Linux {platform.release().partition('-')[0]}, data on {file_system(folder)}"
    )


def describe_python() -> str:
    return (
        f"etcdkit: Python {platform.python_version()}, uvloop {version('uvloop')}, "
        f"lmdb {version('lmdb')}, protobuf {version('protobuf')}"
    )


def cpu_model() -> str:
    for line in Path("/proc/cpuinfo").read_text().splitlines():
        if line.startswith("model name"):
            return line.partition(":")[2].strip()
    return platform.machine()


def memory_gib() -> float:
    return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / (1 << 30)


def file_system(folder: Path) -> str:
    """Return the type of the file system that holds the folder: a tmpfs would make fdatasync free."""
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    above = [mount for mount in mounts if folder.resolve().is_relative_to(mount[1])]
    return max(above, key=lambda mount: len(mount[1]))[2]


def read_cpu_ticks() -> tuple[int, int]:
    """Return the ticks of all cores so far: those that the host of a virtual machine gave to others, and all."""
    ticks = [int(word) for word in Path("/proc/stat").read_text().split()[1:9]]
    return ticks[-1], sum(ticks)


def version(package: str) -> str:
    return importlib.metadata.version(package)


def first_line(command: list[str]) -> str:
    done = subprocess.run(command, cwd=REPOSITORY, env=clean_environment(), capture_output=True, text=True, check=False)
    return done.stdout.partition("\n")[0].strip()


assert sys.platform == "linux", "everything here is read from /proc"
