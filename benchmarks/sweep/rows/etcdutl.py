"""etcdutl. Both programs read the same snapshot."""

import json
import shutil
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks.sweep.programs import Programs
from benchmarks.sweep.row import NO_PEER, Action, Case, Cost, Row, expect
from benchmarks.sweep.servers import new_filled, of_ours
from benchmarks.sweep.shapes import STORED

KEYS: Final = 10_000
FEWER_KEYS: Final = 4_000


def find_snapshot(case: Case) -> Path:
    """Return a snapshot with `case.stored`."""

    def save() -> Path:
        path, ours = case.lab.new_folder() / "snapshot.db", of_ours(case)
        with new_filled(ours) as server:
            Programs(ours).run("etcdctl", f"--endpoints={server.address}", "snapshot", "save", path)
        return path

    return case.lab.remember(("snapshot", case.size, case.shape), save)


def find_data(case: Case) -> Path:
    """Return the folder of a stopped member with `case.stored`."""

    def write() -> Path:
        folder = case.lab.new_folder()
        with new_filled(case, folder=folder):
            return folder

    return case.lab.remember(("data", case.side, case.size), write)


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


def defragment(programs: Programs, case: Case) -> Action:
    data, value = find_data(case) / "data", case.stored[-1][1]

    def action() -> None:
        programs.run("etcdutl", "defrag", f"--data-dir={data}")
        stores = (data / "member/snap").rglob("db*")
        expect("presence of the last value", any(value in path.read_bytes() for path in stores if path.is_file()), True)

    return action


def verify(programs: Programs, case: Case) -> Action:
    """Its answer is its exit code."""
    return partial(programs.run, "etcdutl", "snapshot", "verify", find_snapshot(case))


def list_keys(programs: Programs, case: Case) -> Action:
    command, expected = ("etcdutl", "snapshot", "ls", find_snapshot(case)), sorted(key for key, _ in case.stored)
    return lambda: expect("keys", programs.run(*command).splitlines(), expected)


def diff(programs: Programs, case: Case) -> Action:
    command = ("etcdutl", "snapshot", "diff", find_snapshot(case), find_snapshot(case))
    return lambda: expect("number of keys", programs.run(*command).count(STORED), 0)


def usage(programs: Programs, case: Case) -> Action:
    command = ("etcdutl", "snapshot", "usage", find_snapshot(case), "--write-out=json")
    return lambda: expect("number of keys", json.loads(programs.run(*command))["total"]["keys"], case.size)


def from_data(programs: Programs, case: Case, words: str, file: str) -> Action:
    """Run a command that copies a stopped member's keys into `file`, below the path that it is given."""
    data, folder, value = find_data(case) / "data", case.lab.new_folder(), case.stored[-1][1]

    def action() -> None:
        programs.run("etcdutl", *words.split(), folder / "copy", f"--data-dir={data}")
        expect("presence of the last value", value in (folder / "copy" / file).read_bytes(), True)
        shutil.rmtree(folder)

    return action


save = partial(from_data, words="snapshot save", file="")
export = partial(from_data, words="export-data-dir", file="member/snap/db")


def last_revision(case: Case) -> int:
    return 1 + len(range(0, case.size, case.shape.txn_puts))


ROWS: Final = (
    Row("etcdutl-restore", KEYS, "keys", Programs, restore, Cost.COMMAND),
    Row("etcdutl-restore-large", 1_500, "keys", Programs, restore, Cost.COMMAND, has_large_values=True),
    Row("etcdutl-status", KEYS, "keys", Programs, status, Cost.COMMAND),
    Row("etcdutl-hashkv", KEYS, "keys", Programs, hash_kv, Cost.COMMAND),
    Row("etcdutl-defrag", KEYS, "keys", Programs, defragment, Cost.COMMAND),
    Row("etcdutl-verify", FEWER_KEYS, "keys", Programs, verify, Cost.COMMAND, NO_PEER),
    Row("etcdutl-ls", FEWER_KEYS, "keys", Programs, list_keys, Cost.COMMAND, NO_PEER),
    Row("etcdutl-diff", FEWER_KEYS, "keys", Programs, diff, Cost.COMMAND, NO_PEER),
    Row("etcdutl-usage", FEWER_KEYS, "keys", Programs, usage, Cost.COMMAND, NO_PEER),
    Row("etcdutl-save", 1_500, "keys", Programs, save, Cost.COMMAND, NO_PEER),
    Row("etcdutl-export-data-dir", KEYS, "keys", Programs, export, Cost.COMMAND, NO_PEER),
    Row("start-etcdutl-restore", 1, "keys", Programs, restore, Cost.START),
)
