"""etcdutl. Both programs read the same snapshot."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Final

from benchmarks.sweep.programs import Programs
from benchmarks.sweep.row import Action, Case, Cost, Row, expect
from benchmarks.sweep.servers import new_filled, of_ours

KEYS: Final = 10_000


def find_snapshot(case: Case) -> Path:
    """Return a snapshot with `case.stored`."""

    def save() -> Path:
        path, ours = case.lab.new_folder() / "snapshot.db", of_ours(case)
        with new_filled(ours) as server:
            Programs(ours).run("etcdctl", f"--endpoints={server.address}", "snapshot", "save", path)
        return path

    return case.lab.remember(("snapshot", case.size), save)


def restore_into(programs: Programs, snapshot: Path, folder: Path) -> None:
    programs.run("etcdutl", "snapshot", "restore", snapshot, f"--data-dir={folder / 'data'}")


def restore(programs: Programs, case: Case) -> Action:
    """The row `member-start-restored` checks what a member finds in such a directory."""
    snapshot, folder = find_snapshot(case), case.lab.new_folder()
    value = case.stored[-1][1]

    def action() -> None:
        restore_into(programs, snapshot, folder)
        expect("presence of the last value", value in (folder / "data/member/snap/db").read_bytes(), True)
        shutil.rmtree(folder)

    return action


def status(programs: Programs, case: Case) -> Action:
    command = ("etcdutl", "snapshot", "status", find_snapshot(case), "--write-out=json")
    return lambda: expect("revision", json.loads(programs.run(*command))["revision"], last_revision(case))


def hash_kv(programs: Programs, case: Case) -> Action:
    # Upstream writes to the file.
    copy = case.lab.remember(
        ("copy", case.side, case.size), lambda: shutil.copy(find_snapshot(case), case.lab.new_folder())
    )

    def action() -> None:
        found = json.loads(programs.run("etcdutl", "hashkv", copy, "--write-out=json"))["hash"]
        expect("hash", found, case.lab.remember(("hash", case.size), lambda: found))

    return action


def last_revision(case: Case) -> int:
    return 1 + len(range(0, case.size, case.shape.txn_puts))


ROWS: Final = (
    Row("etcdutl-restore", KEYS, "keys", Programs, restore, Cost.COMMAND),
    Row("etcdutl-status", KEYS, "keys", Programs, status, Cost.COMMAND),
    Row("etcdutl-hashkv", KEYS, "keys", Programs, hash_kv, Cost.COMMAND),
    Row("start-etcdutl-restore", 1, "keys", Programs, restore, Cost.START),
)
