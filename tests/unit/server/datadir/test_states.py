"""Every combination of a database, .snap files and a log: what a start serves, and what the offline commands read.

The other cluster has the same flags, so it has the same cluster ID, member ID and terms. Each combination gets one of
four placements; with ETCDKIT_ALL_STATES=1, all of them.
"""

import os
import random
import shutil
from contextlib import suppress
from itertools import product

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdutl.served_keys import open_keys
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.refusal import Reason, StartRefusal
from etcdkit.server.repair.rescue import rescue
from tests.support.server.members import SAME_MEMBER, files_of, follow, read_keys, serve, shorten_logs, utl

pytestmark = [pytest.mark.slow(order=4), pytest.mark.sample]

OLDER = [f"old{number}" for number in range(5)]
KEYS = {
    "older": OLDER,
    "current": OLDER + [f"new{number}" for number in range(7)],
    "restored": OLDER[:2],
    "other": [f"other{number}" for number in range(11)],
}
GONE = ("missing", "emptied")
PLACEMENTS = ("plain", "wal-dir", "lost+found", "wal-dir, lost+found")
STATES = [
    (*parts, has_snapshots, placement)
    for parts in product([*KEYS, *GONE], repeat=3)
    for has_snapshots in (False, True)
    if has_snapshots or parts[1] in ("restored", *GONE)
    for placement in random.Random(f"{parts}{has_snapshots}").sample(
        PLACEMENTS, 4 if os.getenv("ETCDKIT_ALL_STATES") else 1
    )
]


@pytest.fixture(scope="module")
def originals(tmp_path_factory):
    found = {}
    for has_snapshots in (False, True):
        folder = found[has_snapshots] = tmp_path_factory.mktemp("originals")
        settings = {"snapshot_count": 3 if has_snapshots else 1000}
        for name in ("current", "other"):
            serve(folder / name, *KEYS[name][:2], **settings)
        utl("snapshot", "restore", folder / "current/data", f"--data-dir={folder}/restored/data", *SAME_MEMBER)
        for name in ("current", "other"):
            serve(folder / name, *KEYS[name][2:5], **settings)
        shorten_logs(folder)
        shutil.copytree(folder / "current", folder / "older")
        for name in ("current", "other"):
            assert serve(folder / name, *KEYS[name][5:], **settings) == KEYS[name]
        shorten_logs(folder)
    return found


def assemble(originals, folder, db, snap, wal, placement):
    data_dir = DataDir(folder / "data", folder / "log" if "wal-dir" in placement else None)
    data_dir.member.mkdir(parents=True)
    if (db, snap) != ("missing", "missing"):
        data_dir.snap.mkdir()
    if db in KEYS:
        shutil.copy(originals / db / "data/member/snap/db", data_dir.db)
    elif db == "emptied":
        data_dir.db.touch()
    for path in originals.glob(f"{snap}/data/member/snap/*.snap"):
        shutil.copy(path, data_dir.snap)
    if wal in KEYS:
        shutil.copytree(originals / wal / "data/member/wal", data_dir.wal)
    elif wal == "emptied":
        data_dir.wal.mkdir()
    for directory in (data_dir.path, data_dir.snap, data_dir.wal):
        if "lost+found" in placement and directory.exists():
            (directory / "lost+found").mkdir()
    return data_dir


def find_right_keys(db, snap, wal):
    """Return the only keys that may be served; None if there are none."""
    if wal in GONE:
        return KEYS[db] if db == "restored" else [] if db in GONE and snap in GONE else None
    if db not in (wal, *GONE) and (db, wal) != ("older", "current"):
        return None
    return None if (snap, wal) == ("current", "older") else KEYS[wal]


def must_serve(db, snap, wal):
    """The states in which upstream 3.5 has all that it needs for the right keys."""
    if find_right_keys(db, snap, wal) is None:
        return False
    if wal in GONE or db == snap == wal:
        return True
    if wal == "restored":
        return db == "restored"
    return snap in (*GONE, "restored") or (snap == "older" and db in ("older", "current"))


def read_offline(data_dir, out):
    """Return the keys of each command that does not refuse."""
    found, flags = {}, [f"--data-dir={data_dir.path}", f"--wal-dir={data_dir.wal}"]
    with suppress(StorageError), open_keys(str(data_dir.path), str(data_dir.wal)) as reader:
        found["hashkv"] = read_keys(reader)
    with suppress(Exit):
        utl("export-data-dir", out / "export/data", *flags)
        found["export"] = serve(out / "export")
    with suppress(Exit):
        utl("backup", f"--backup-dir={out}/backup/data", *flags)
        found["backup"] = serve(out / "backup", force_new_cluster=True)
    return found


@pytest.mark.parametrize(("db", "snap", "wal", "has_snapshots", "placement"), STATES)
def test_one_history_is_served_or_the_advice_helps(originals, tmp_path, db, snap, wal, has_snapshots, placement):
    folder, right = tmp_path / "host", find_right_keys(db, snap, wal)
    data_dir = assemble(originals[has_snapshots], folder, db, snap, wal, placement)
    before = files_of(folder)
    offline = read_offline(data_dir, tmp_path)
    with suppress(StorageError), rescue(data_dir, tmp_path / "scratch") as rescued:
        keys = read_keys(rescued.database)
        assert keys in ([], *KEYS.values())
        assert keys == right or rescued.missing or rescued.uncertain
    assert files_of(folder) == before

    try:
        served = serve(folder, wal_dir=str(data_dir.wal))
    except StartRefusal as refusal:
        assert not must_serve(db, snap, wal) and not offline and files_of(folder) == before
        follow_despite_loss(refusal)
        if "etcdutl" in str(refusal):
            served = serve(folder, data_dir=f"{data_dir.path}.restored")
            assert served == KEYS[db] if refusal.reason == Reason.MISMATCH else served in (KEYS.get(db, []), right)
        else:
            assert serve_after_advice(folder, data_dir) == KEYS.get(wal, [])
    else:
        assert served == right and all(keys == served for keys in offline.values())
        assert not db == snap == wal == "current" or len(offline) == 3
        assert serve(folder, "more", wal_dir=str(data_dir.wal)) == [*served, "more"]
    shutil.rmtree(tmp_path)


def follow_despite_loss(refusal):
    """A restore that lacks writes names the flag with which it goes on."""
    try:
        follow(refusal)
    except Exit as failure:
        assert str(failure).endswith("pass --accept-loss")
        follow(f"{refusal} --accept-loss")


def serve_after_advice(folder, data_dir):
    """A directory with two faults gets a second advice."""
    try:
        return serve(folder, wal_dir=str(data_dir.wal))
    except StartRefusal as refusal:
        assert refusal.reason == Reason.STORE_MISSING
        follow_despite_loss(refusal)
        return serve(folder, data_dir=f"{data_dir.path}.restored")
