"""The image's choices of the data directory, as one table. It needs neither a container nor the right to mount.

The image's `etcd` gets real files below a temporary root, and a mount table that the test writes. test_container.py
checks how real mounts are recognised, and the choice of the user.
"""

import os
import runpy
import shlex
import sys
from dataclasses import dataclass
from types import SimpleNamespace

import pytest

from tests.support.reference import REPOSITORY

pytestmark = pytest.mark.slow(order=4)

SOURCES = REPOSITORY / "contrib/container"
UPSTREAM, STATE = "/var/lib/etcd", "/var/lib/etcdkit"
DEFAULT = f"{STATE}/data"
# The member's name is x.
IN_UPSTREAM, IN_STATE = f"{UPSTREAM}/x.etcd", f"{STATE}/x.etcd"
WITH_FILE = "etcd --config-file=/conf/etcd.yaml"


@dataclass
class Case:
    """A container, and what its program chooses. Lists of paths are written as in a shell."""

    command: str = "etcd"
    started_in: str = UPSTREAM
    volumes: str = ""
    read_only: str = ""  # more volumes
    data: str = ""  # folders with the data of a member
    folders: str = ""
    locked: str = ""  # folders that the user cannot open
    file: str = "/conf/etcd.yaml"  # a configuration file with the name, and no data directory
    has_table: bool = True

    default: str = ""  # the default data directory; empty if there is none
    warned_of: str = ""
    refusal: str = ""


def beside(data, empty=DEFAULT):
    return f"{data} has data of etcd, but this member would start empty in {empty};"


CASES = {
    # A new member takes a folder that exists, then a volume, then the image's own directory.
    "no volume": Case(default=DEFAULT),
    "our volume": Case(volumes=STATE, default=DEFAULT),
    "upstream's volume": Case(volumes=UPSTREAM, default=IN_UPSTREAM),
    "both volumes": Case(volumes=f"{STATE} {UPSTREAM}", default=IN_UPSTREAM),
    "upstream's volume is read-only": Case(read_only=UPSTREAM, default=DEFAULT),
    "a mount below upstream's directory": Case(volumes=f"{UPSTREAM}/pki", default=DEFAULT),
    "a volume at NAME.etcd": Case(volumes="/x.etcd", default="/x.etcd"),
    "a volume at NAME.etcd beside upstream's": Case(volumes=f"/x.etcd {UPSTREAM}", default="/x.etcd"),
    "an empty default beside upstream's volume": Case(volumes=UPSTREAM, folders=DEFAULT, default=DEFAULT),
    "a volume as the working directory": Case(started_in="/site", volumes="/site", default="/site/x.etcd"),
    "it gives way to upstream's": Case(started_in="/site", volumes=f"/site {UPSTREAM}", default=IN_UPSTREAM),
    "it gives way to ours": Case(started_in="/site", volumes=f"/site {STATE}", default=DEFAULT),
    "a working directory without a volume": Case(started_in="/site", default=DEFAULT),
    "our volume as the working directory": Case(WITH_FILE, started_in=STATE, volumes=STATE, default=DEFAULT),
    # Data comes first. The first five rows give the order of its places.
    "data in the default": Case(
        started_in="/site", data=f"{DEFAULT} {IN_UPSTREAM}", default=DEFAULT, warned_of=IN_UPSTREAM
    ),
    "data in upstream's directory": Case(
        started_in="/site", data=f"{IN_UPSTREAM} /site/x.etcd", default=IN_UPSTREAM, warned_of="/site/x.etcd"
    ),
    "data in the working directory": Case(
        started_in="/site", data="/site/x.etcd /x.etcd", default="/site/x.etcd", warned_of="/x.etcd"
    ),
    "data in the root": Case(started_in="/site", data=f"/x.etcd {IN_STATE}", default="/x.etcd", warned_of=IN_STATE),
    "data in our volume": Case(started_in="/site", volumes=UPSTREAM, folders=DEFAULT, data=IN_STATE, default=IN_STATE),
    "data that is found twice": Case(data="/x.etcd", default="/x.etcd"),
    "a locked folder may have data": Case(folders=DEFAULT, locked="/x.etcd", default="/x.etcd"),
    "a flag names the member": Case("etcd --name=y", data="/x.etcd /y.etcd", default="/y.etcd"),
    "a member without a name": Case("ETCD_NAME= etcd", data="/x.etcd /default.etcd", default="/default.etcd"),
    "the choice outlasts the change of user": Case("ETCDKIT_DEFAULT_DATA_DIR=/chosen etcd", default="/chosen"),
    # With a configuration file, or an empty data-dir, the working directory comes first.
    "a file": Case(WITH_FILE, default=DEFAULT),
    "a file, and upstream's volume": Case(WITH_FILE, volumes=UPSTREAM, default=IN_UPSTREAM),
    "a file, and three volumes": Case(
        WITH_FILE, started_in="/site", volumes=f"/site {STATE} {UPSTREAM}", default="/site/x.etcd"
    ),
    "a file, and data in the root": Case(WITH_FILE, volumes=UPSTREAM, data="/x.etcd", default="/x.etcd"),
    "a file, and data in two places": Case(
        WITH_FILE, data=f"/x.etcd {DEFAULT}", refusal=f"both {DEFAULT} and /x.etcd have data"
    ),
    "the same by a variable, started in the root": Case(
        "ETCD_CONFIG_FILE=/conf/etcd.yaml etcd",
        started_in="/",
        data=f"/x.etcd {DEFAULT}",
        default="/x.etcd",
        warned_of=DEFAULT,
    ),
    "a file in upstream's": Case(
        "etcd --config-file=a.yaml",
        volumes=UPSTREAM,
        file=f"{UPSTREAM}/a.yaml",
        default=IN_UPSTREAM,
    ),
    "a file that is missing": Case("etcd --config-file=/missing.yaml"),
    "an empty data-dir": Case(
        "etcd --data-dir=", started_in="/", data=f"/x.etcd {DEFAULT}", default="/x.etcd", warned_of=DEFAULT
    ),
    # A relative data-dir is in the working directory, and data below / is not passed over.
    "a new data-dir": Case("etcd --data-dir=data", folders="/data"),
    "a data-dir with data": Case("ETCD_DATA_DIR=data etcd", data=f"{UPSTREAM}/data"),
    "a data-dir with data in the root": Case("etcd --data-dir=a/b/c", data="/a/b/c", refusal="/a/b/c has data"),
    "a data-dir with data in both": Case(
        "etcd --data-dir=data", data=f"/data {UPSTREAM}/data", refusal=f"this member would use {UPSTREAM}/data"
    ),
    "the same, started in the root": Case("etcd --data-dir=data", started_in="/", data=f"/data {UPSTREAM}/data"),
    "a data-dir that leads to the root": Case("etcd --data-dir=../../../data", data="/data"),
    "a data-dir in a chosen working directory": Case("etcd --data-dir=data", started_in="/site", data="/data"),
    # No member starts empty while a volume has other data.
    "data below another volume": Case(
        volumes="/bitnami/etcd", data="/bitnami/etcd/data", refusal=beside("/bitnami/etcd/data")
    ),
    "data at the top of upstream's volume": Case(
        volumes=UPSTREAM, data=UPSTREAM, refusal=beside(UPSTREAM, IN_UPSTREAM)
    ),
    "a volume with a space and a bracket": Case(
        volumes="'/my [data]'", data="'/my [data]'", refusal=beside("/my [data]")
    ),
    "a relative data-dir beside data": Case(
        "etcd --data-dir=new", volumes="/old", data="/old", refusal=beside("/old", f"{UPSTREAM}/new")
    ),
    "an absolute data-dir beside data": Case("etcd --data-dir=/new", volumes="/old", data="/old"),
    "a member with data beside data": Case(volumes="/old", data=f"/old {DEFAULT}", default=DEFAULT),
    "data of another member": Case(volumes=UPSTREAM, data=f"{UPSTREAM}/y.etcd", default=IN_UPSTREAM),
    "data on a read-only volume": Case(read_only="/old", data="/old", default=DEFAULT),
    "data deep in a volume": Case(volumes="/old", data="/old/backups/monday", default=DEFAULT),
    "no table for a new member": Case(has_table=False, refusal="cannot find the volumes"),
    "no table for a relative data-dir": Case(
        "etcd --data-dir=data", has_table=False, refusal="cannot find the volumes"
    ),
    "no table for an absolute data-dir": Case("etcd --data-dir=/data", has_table=False),
    "no table for a member with data": Case(has_table=False, data=DEFAULT, default=DEFAULT),
    # Without a member, nothing is chosen.
    "the version": Case("etcd --version", volumes="/old", data="/old"),
    "a proxy": Case("etcd gateway start", volumes=UPSTREAM, data=UPSTREAM),
}


class Container:
    """The files and the mount table of a case, below `root`."""

    def __init__(self, folder, case):
        self.root, self.process = folder / "root", folder / "proc"
        writable = self.paths(case.volumes)
        # Each mount point has its source and its mode. For the image's VOLUME, the runtime invents a source.
        self.table = {self.root: ("/", "rw"), self.path(STATE): (f"/volumes/{'0a' * 32}/_data", "rw")}
        self.table |= dict.fromkeys(writable, ("/volumes/mine/_data", "rw"))
        self.table |= dict.fromkeys(self.paths(case.read_only), ("/volumes/mine/_data", "ro"))
        self.locked = self.paths(case.locked)

        stores = [path / "member/snap" for path in self.paths(case.data)]
        for path in (
            *self.table,
            *self.locked,
            *stores,
            *self.paths(f"/conf {UPSTREAM} {case.started_in} {case.folders}"),
        ):
            path.mkdir(parents=True, exist_ok=True)
        self.path(case.file).write_text("name: x\ndata-dir:\n")
        if case.has_table:
            self._write_table()

    def path(self, inside):
        return self.root / inside.lstrip("/")

    def paths(self, text):
        return [self.path(word) for word in shlex.split(text)]

    def is_on_volume(self, folder):
        """Stand in for stat and statvfs, which know only real mounts."""
        point = next(path for path in (folder, *folder.parents) if path in self.table)
        return folder.is_dir() and point != self.root and self.table[point][1] == "rw"

    def _write_table(self):
        rows = [(str(point).replace(" ", r"\040"), source, mode) for point, (source, mode) in self.table.items()]
        self.process.mkdir()
        mounts = [f"/dev/sda {point} ext4 {mode} 0 0\n" for point, _, mode in rows]
        details = [f"2 1 8:0 {source} {point} {mode} - ext4 /dev/sda rw\n" for point, source, mode in rows]
        (self.process / "mounts").write_text("".join(mounts))
        (self.process / "mountinfo").write_text("".join(details))


def load(name, function):
    """Return the global variables of one of the image's files. runpy itself returns only a copy."""
    return runpy.run_path(str(SOURCES / name))[function].__globals__


def prepare_program(container, command, monkeypatch):
    """Do what the image's program does before it starts the usual one."""
    paths = load("image_paths.py", "has_data")
    paths.update(ROOT=container.root, UPSTREAM_DIR=container.path(UPSTREAM), DATA_DIR=container.path(DEFAULT))
    mounts = paths["Mounts"](container.process)
    mounts.is_on_volume = container.is_on_volume

    variables, words = {"ETCD_NAME": "x"}, command.split()
    for number, word in enumerate(words):
        name, _, value = word.partition("=")
        if value.startswith("/"):
            words[number] = f"{name}={container.path(value)}"
    while "=" in words[0]:
        variables.update([words.pop(0).split("=")])
    monkeypatch.setattr(os, "environ", variables)
    monkeypatch.setattr(sys, "argv", words)
    monkeypatch.setattr(os, "access", lambda path, _: path not in container.locked)  # root may open any real folder

    monkeypatch.setitem(sys.modules, "image_paths", SimpleNamespace(**paths))
    program = load("etcd", "prepare")
    program["leave_root"] = lambda *_, **__: None
    program["prepare"](mounts)
    return variables.get("ETCDKIT_DEFAULT_DATA_DIR", "")


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_the_choice_of_the_data_directory(case, tmp_path, monkeypatch, capsys):
    def inside(text):
        return str(text).replace(str(container.root), "")

    container = Container(tmp_path, case)
    monkeypatch.chdir(container.path(case.started_in))

    if case.refusal:
        with pytest.raises(SystemExit) as refused, monkeypatch.context() as patch:
            prepare_program(container, case.command, patch)
        assert case.refusal in inside(refused.value)
        return
    with monkeypatch.context() as patch:
        default = prepare_program(container, case.command, patch)

    assert inside(default) == case.default
    warning = f"etcd: using {case.default}, although {case.warned_of} has data too; choose with data-dir\n"
    assert inside(capsys.readouterr().err) == (warning if case.warned_of else "")
