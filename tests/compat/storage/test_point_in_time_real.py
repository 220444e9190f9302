"""Any revision and any time of a real etcd, and of ours, comes back from a full and some incremental archives.

A client writes and notes what each revision means. Meanwhile `etcdctl snapshot save --incremental` follows the member.
Then restored databases are compared with the notes.
"""

import os
import random
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Final

import pytest

from etcdkit.admin.archive.contents import Contents
from etcdkit.admin.archive.folder import Archive, list_archives
from etcdkit.admin.archive.timeline import format_time, read_records
from etcdkit.cli.etcdutl.main import run
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.request import Operation, delete_request, put_request
from tests.support.etcdctl import ctl
from tests.support.harness import EtcdProcess, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)

# `make step ARGS=round-trip` sets it: all numbers, instead of a third of the writes and a fifth of the restores.
IS_COMPLETE: Final = bool(os.environ.get("ETCDKIT_POINT_IN_TIME"))
WRITES: Final = 10_000 if IS_COMPLETE else 3_000
INCREMENTS: Final = 5
REVISIONS: Final = 50 if IS_COMPLETE else 10
MOMENTS: Final = 20 if IS_COMPLETE else 4
SEED: Final = 4711
# The usual program, but it records a time as often as it can: the test does not wait for minutes.
EXPORTER: Final = """
import sys
from etcdkit.admin.backup import follower
from etcdkit.cli.etcdctl.main import main
follower.NOTE_SECONDS = 0.01
sys.exit(main())
"""

State = dict[bytes, bytes]


class Notes:
    """What the writer knows: each revision's changes, and when it asked for them."""

    def __init__(self) -> None:
        self.changes: dict[int, dict[bytes, bytes | None]] = {}
        self.asked_ms: dict[int, int] = {}

    def state_at(self, revision: int) -> State:
        state: State = {}
        for at in sorted(self.changes):
            if at > revision:
                break
            for key, value in self.changes[at].items():
                if value is None:
                    state.pop(key, None)
                else:
                    state[key] = value
        return state


def write(client: RpcClient, notes: Notes, chance: random.Random, lease: int) -> None:
    """Put, delete, or both in one transaction; note what it did, if it did anything."""
    asked_ms = time.time_ns() // 1_000_000
    first, second, third = (b"key-%03d" % number for number in chance.sample(range(300), 3))
    value = b"%d" % chance.getrandbits(chance.choice([8, 64, 2000]))
    kind = chance.random()
    changes: dict[bytes, bytes | None]
    if kind < 0.7:
        changes = {first: value}
        revision = client.kv.put(first, value, lease=lease if kind < 0.1 else 0).header.revision
    elif kind < 0.9:
        changes = {first: None}
        response = client.kv.delete(first)
        revision = response.header.revision if response.deleted else 0
    else:
        changes = {first: value, second: None, third: b""}
        operations: list[Operation] = [put_request(first, value), delete_request(second), put_request(third)]
        revision = client.kv.txn(success=operations).header.revision
    if revision:
        notes.changes[revision] = changes
        notes.asked_ms[revision] = asked_ms


@pytest.fixture(scope="module", params=["real", "ours"])
def saved(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, Notes]]:
    """A folder of archives, and what they must contain."""
    folder = tmp_path_factory.mktemp("archives")
    binary = reference_binary("etcd") if request.param == "real" else ours_binary("etcd")
    with start_etcd(tmp_path_factory.mktemp("member"), binary=binary) as server:
        yield folder, write_and_follow(server, folder, INCREMENTS, "--every=500ms")


def write_and_follow(server: EtcdProcess, folder: Path, increments: int, *words: str, fulls: int = 1) -> Notes:
    """Write while the exporter runs, until it has made so many incremental and full archives."""
    notes = Notes()
    command = [sys.executable, "-c", EXPORTER, f"--endpoints={server.endpoint}", "snapshot", "save", "--incremental"]
    with open(folder / "log", "wb") as log:
        exporter = subprocess.Popen([*command, *words, str(folder)], stdout=log, stderr=log)
    try:
        fill(server, folder, notes, increments, fulls)
    finally:
        exporter.terminate()
        code = exporter.wait(PATIENCE_SECONDS)
    assert code == 0, (folder / "log").read_text()
    return notes


def fill(server: EtcdProcess, folder: Path, notes: Notes, increments: int, fulls: int) -> None:
    chance = random.Random(SEED)
    deadline = time.monotonic() + PATIENCE_SECONDS
    with RpcClient([server.endpoint], command_timeout=PATIENCE_SECONDS) as client:
        lease = client.lease.grant(100_000).ID
        written = 0
        while written < increments * WRITES // INCREMENTS or not has_archives(folder, increments, fulls):
            write(client, notes, chance, lease)
            written += 1
            assert time.monotonic() < deadline, (folder / "log").read_text()


def has_archives(folder: Path, increments: int, fulls: int) -> bool:
    archives = list_archives(folder)
    return len(increments_of(archives)) >= increments and sum(archive.is_full for archive in archives) >= fulls


def restore(folder: Path, data_dir: Path, *words: str) -> State:
    """Restore, and return all keys of the result."""
    shutil.rmtree(data_dir, ignore_errors=True)
    assert run(["snapshot", "restore", str(folder), f"--data-dir={data_dir}", *words]) == 0
    contents = Contents(data_dir / "member/snap/db")
    return contents.values(contents.entries())


def test_random_revisions_come_back(saved: tuple[Path, Notes], tmp_path: Path) -> None:
    folder, notes = saved
    archives = list_archives(folder)
    assert [archive.is_full for archive in archives[:2]] == [True, False] and len(archives) > INCREMENTS
    last = max(archive.revision for archive in archives)
    chance = random.Random(SEED)

    for revision in sorted(chance.sample(range(2, last + 1), REVISIONS)):
        assert restore(folder, tmp_path / "data", f"--revision={revision}") == notes.state_at(revision), revision


def test_random_moments_come_back(saved: tuple[Path, Notes], tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    folder, notes = saved
    records = sorted(record.time_ms for record in read_records(list_archives(folder)))
    earlier = 0
    for moment in sorted(random.Random(SEED).sample(records, MOMENTS)):
        state = restore(folder, tmp_path / "data", f"--at={format_time(moment)}")

        told = re.search(r"Restoring revision (\d+), recorded at (\S+)", capfd.readouterr().out)
        assert told is not None and told[2] == format_time(moment), "a record is its own last one"
        revision = int(told[1])
        assert state == notes.state_at(revision)
        assert earlier <= revision, "later moments have later revisions"
        assert notes.asked_ms.get(revision, 0) <= moment, "nothing that was asked for later is there"
        earlier = revision
    assert earlier > 2


@pytest.mark.parametrize("served_by", ["real", "ours"])
def test_a_member_starts_from_it(saved: tuple[Path, Notes], served_by: str, tmp_path: Path) -> None:
    folder, notes = saved
    revision = sorted(notes.changes)[len(notes.changes) // 2]
    data_dir = tmp_path / "data"
    restore(folder, data_dir, f"--revision={revision}", "--bump-revision=0")
    binary = reference_binary("etcd") if served_by == "real" else ours_binary("etcd")

    with start_etcd(tmp_path, data_dir=data_dir, binary=binary) as server:
        with patient_client([server.endpoint]) as client:
            found = client.kv.get(b"", prefix=True)
            leased = {kv.key for kv in found.kvs if kv.lease}
            [lease] = client.lease.leases().leases
            attached = client.lease.time_to_live(lease.ID, keys=True)

    assert found.header.revision == revision
    assert {kv.key: kv.value for kv in found.kvs} == notes.state_at(revision)
    assert leased and set(attached.keys) == leased and attached.grantedTTL == 100_000


def test_full_archives_are_made_beside_the_others(tmp_path: Path) -> None:
    """From the oldest one that is kept, each revision comes back, also those that came while it was made."""
    folder = tmp_path / "archives"
    folder.mkdir()
    with start_etcd(tmp_path, binary=reference_binary("etcd")) as server:
        notes = write_and_follow(server, folder, 3, "--every=100ms", "--full-every=300ms", "--keep=3", fulls=3)
    archives = list_archives(folder)
    assert sum(archive.is_full for archive in archives) == 3 and archives[0].is_full
    assert all(later.base == earlier.revision for earlier, later in pairwise(increments_of(archives)))

    last = max(archive.revision for archive in archives)
    for revision in random.Random(SEED).sample(range(archives[0].revision, last + 1), 10):
        assert restore(folder, tmp_path / "data", f"--revision={revision}") == notes.state_at(revision), revision


def increments_of(archives: list[Archive]) -> list[Archive]:
    return [archive for archive in archives if not archive.is_full]


@pytest.mark.parametrize("binary", [reference_binary("etcd"), ours_binary("etcd")], ids=["real", "ours"])
def test_after_a_compaction_the_next_archive_is_full(binary: Path, tmp_path: Path) -> None:
    folder = tmp_path / "archives"

    def save(server: EtcdProcess) -> tuple[str, Archive]:
        done = ctl(server.endpoint, "snapshot", "save", "--incremental", str(folder))
        assert done.returncode == 0, done.stderr
        return done.stdout, list_archives(folder)[-1]

    with start_etcd(tmp_path, binary=binary) as server:
        for value in ("2", "3"):
            ctl(server.endpoint, "put", "key", value)
        assert save(server)[1].is_full
        ctl(server.endpoint, "put", "key", "4")
        printed, archive = save(server)
        assert (archive.base, archive.revision) == (3, 4) and "full" not in printed
        for value in ("5", "6", "7"):
            ctl(server.endpoint, "put", "key", value)
        ctl(server.endpoint, "compaction", "6")

        printed, archive = save(server)

        assert "The next archive is full: a compaction passed revision 4" in printed
        assert (archive.is_full, archive.revision) == (True, 7)
        ctl(server.endpoint, "del", "key")
        assert not save(server)[1].is_full

    for revision in (3, 4, 6, 7):
        assert restore(folder, tmp_path / "data", f"--revision={revision}") == {b"key": b"%d" % revision}
    assert restore(folder, tmp_path / "data", "--revision=8") == {}
    done = subprocess.run(
        [str(ours_binary("etcdutl")), "snapshot", "restore", str(folder), "--revision=5", f"--data-dir={tmp_path}/x"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 1 and "compacted before it was saved" in done.stderr
    assert not (tmp_path / "x").exists()


def test_a_killed_exporter_loses_no_times(tmp_path: Path) -> None:
    folder = tmp_path / "archives"
    journal = folder / "times.journal"
    with start_etcd(tmp_path, binary=reference_binary("etcd")) as server:
        command = [sys.executable, "-c", EXPORTER, f"--endpoints={server.endpoint}", "snapshot", "save"]
        exporter = subprocess.Popen(
            [*command, "--incremental", "--every=1h", str(folder)], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )
        try:
            ctl(server.endpoint, "put", "key", "value")
            deadline = time.monotonic() + PATIENCE_SECONDS
            while not journal.exists() or " 2\n" not in journal.read_text():
                assert exporter.poll() is None and time.monotonic() < deadline
        finally:
            exporter.kill()
            exporter.wait(PATIENCE_SECONDS)
        killed_ms = time.time_ns() // 1_000_000
        assert ctl(server.endpoint, "snapshot", "save", "--incremental", str(folder)).returncode == 0

    archives = list_archives(folder)
    assert [archive.is_full for archive in archives] == [True, False]
    assert any(record.time_ms <= killed_ms for record in read_records(archives[1:]))


def test_a_restored_cluster_begins_a_new_history(tmp_path: Path) -> None:
    """Its revisions mean something else than those of the archives, even if it has passed the last one."""
    folder = tmp_path / "archives"
    with start_etcd(tmp_path, binary=reference_binary("etcd"), name="old") as server:
        ctl(server.endpoint, "put", "key", "old")
        assert ctl(server.endpoint, "snapshot", "save", "--incremental", str(folder)).returncode == 0
    with start_etcd(tmp_path, binary=reference_binary("etcd"), name="new") as server:
        ctl(server.endpoint, "put", "key", "new")
        ctl(server.endpoint, "put", "key", "newer")
        done = ctl(server.endpoint, "snapshot", "save", "--incremental", str(folder))
    assert "revision 2 is another one than in the last archive" in done.stdout
    assert [archive.is_full for archive in list_archives(folder)] == [True, True]
