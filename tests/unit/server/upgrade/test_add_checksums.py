"""A store of schema 1 gets its checksums, whatever interrupts that."""

import os
import random
import shutil
import signal
import subprocess
import sys
from contextlib import closing

import lmdb
import pytest

from etcdkit.server.upgrade import add_checksums as migration
from etcdkit.server.upgrade.old_layout import has_checksums, mark_without_checksums
from etcdkit.server.upgrade.old_store import OldStoreReader, open_environment
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.long_keys import stored_item
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.small_disk import MIB, small_disk
from tests.support.storage.stored import open_migrated, write_old_store

pytestmark = pytest.mark.slow

DATA = "snap/db"
KILLED_AFTER_ONE_STEP = """
import os, pathlib, sys
from tests.support.storage.stored import open_migrated
from etcdkit.server.upgrade import add_checksums as migration
migration.STEP_CHUNKS, step = 1, migration._step
migration._step = lambda *arguments: step(*arguments) and os.kill(os.getpid(), 9)
open_migrated(pathlib.Path(sys.argv[1])).close()
"""


def write_old(member, count=2500):
    (member / "snap").mkdir(parents=True)
    content = {
        buckets.KEY: [(encode_revision(number + 2, 0), b"%0300d" % number) for number in range(count)],
        buckets.AUTH_USERS: [stored_item(b"long" * 200, b"user")],
        buckets.META: [(meta.CONSISTENT_INDEX, (7).to_bytes(8, "big")), (meta.TERM, (1).to_bytes(8, "big"))],
    }
    write_old_store(member / DATA, content)
    mark_without_checksums(member / DATA)
    return read_old(member)


def read_old(member):
    with OldStoreReader(member / DATA) as reader:
        return [[item for chunk in reader.iterate(name) for item in chunk] for name in buckets.NAMES]


def content_of(backend):
    return [backend.scan(bucket, b"", None) for bucket in buckets.ALL]


def start(member):
    return closing(open_migrated(member))


def assert_migrates(member, content):
    with start(member) as backend:
        assert content_of(backend) == content
    assert has_checksums(member / "snap/db")


def test_it_ends_although_every_start_is_killed(tmp_path):
    content = write_old(tmp_path)
    codes = [subprocess.run([sys.executable, "-c", KILLED_AFTER_ONE_STEP, tmp_path]).returncode for _ in range(6)]
    assert codes == [-signal.SIGKILL] * 5 + [0]  # users, three times keys, meta
    assert_migrates(tmp_path, content)


def test_a_power_cut_in_each_commit(tmp_path, monkeypatch):
    """LMDB syncs a commit's pages before it writes the meta page. A cut leaves any part of those pages."""
    member, rng = tmp_path / "member", random.Random(1)
    content = write_old(member)
    shutil.copytree(member, tmp_path / "old")
    states, name_step = [], migration._name_step
    with monkeypatch.context() as patch:  # each transaction calls it before its commit
        patch.setattr(migration, "STEP_CHUNKS", 1)
        patch.setattr(migration, "_name_step", lambda *a: states.append((member / DATA).read_bytes()) or name_step(*a))
        assert_migrates(member, content)
    states = [(tmp_path / "old" / DATA).read_bytes(), *states, (member / DATA).read_bytes()]
    assert len(set(states)) == 9
    for number, (before, after) in enumerate(zip(states, [*states[1:], states[-1]], strict=True)):
        torn = bytearray(before.ljust(len(after), b"\0"))
        for at in range(2 * os.sysconf("SC_PAGE_SIZE"), len(after), 512):
            if rng.random() < 0.5:
                torn[at : at + 512] = after[at : at + 512]
        cut = shutil.copytree(tmp_path / "old", tmp_path / str(number))
        (cut / DATA).write_bytes(torn)
        assert_migrates(cut, content)


def test_it_begins_again_if_an_earlier_release_wrote_in_between(tmp_path):
    write_old(tmp_path)
    subprocess.run([sys.executable, "-c", KILLED_AFTER_ONE_STEP, tmp_path])
    with open_environment(tmp_path / DATA, readonly=False) as env:
        with env.begin(env.open_db(buckets.NAMES[buckets.AUTH_USERS]), write=True) as txn:
            txn.put(*stored_item(b"long" * 200, b"changed"))
    assert_migrates(tmp_path, read_old(tmp_path))


def test_it_needs_little_room_and_none_of_the_quota(tmp_path):
    with small_disk(tmp_path / "disk", 20 * MIB) as disk:
        write_old(disk.path, 20_000)
        size = (disk.path / DATA).stat().st_size
        disk.leave_free(1.5 * MIB)
        with start(disk.path) as backend:
            assert backend.size_bytes() < 1.03 * size
            # Any commit leaves a few free pages, which the next ones use.
            assert backend.size_bytes() - backend.overhead_bytes() <= size + 8 * os.sysconf("SC_PAGE_SIZE")


def test_it_goes_on_after_the_disk_was_full(tmp_path):
    """The check of the room does not see a disk quota."""
    with small_disk(tmp_path / "disk", 30 * MIB) as disk:
        content = write_old(disk.path, 20_000)
        disk.leave_free(80_000)
        with pytest.raises((lmdb.Error, OSError)):
            start(disk.path)
        assert not has_checksums(disk.path / DATA) and read_old(disk.path) == content
        disk.leave_free(2 * MIB)
        assert_migrates(disk.path, content)


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        (b"consistent_index", b"consistent_indey", "the applied index is missing"),
        (encode_revision(99, 0), encode_revision(3, 0), "not in order"),
    ],
)
def test_visible_damage_is_refused(tmp_path, old, new, said):
    write_old(tmp_path)
    (tmp_path / DATA).write_bytes((tmp_path / DATA).read_bytes().replace(old, new))
    with pytest.raises(StoreDamaged, match=said):
        start(tmp_path)
