"""An incremental archive is complete even if the cluster fails meanwhile."""

from pathlib import Path

import pytest

from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.key_state import read_state
from etcdkit.admin.archive.verify import ArchiveDamaged, verify_archive
from etcdkit.admin.backup.incremental import write_incremental
from etcdkit.admin.backup.times import Times
from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.admin.archive import archives
from tests.unit.admin.backup.fake_client import cluster_after_4, follower_of, put, take_steps


def write(folder):
    client = cluster_after_4(rpc.WatchResponse(events=[put(b"a", 5), put(b"c", 6)]), EtcdError("gone"), revision=5)
    follower = follower_of(Times(folder / "times"), client)
    write_incremental(folder / "part", follower, take_steps(follower, 2))
    return follower, folder / "part"


def test_what_came_before_a_failure_is_saved(tmp_path: Path) -> None:
    follower, part = write(tmp_path)

    assert follower.failure.endswith("gone")
    summary = verify_archive(part)
    assert (summary.revision, summary.revisions, summary.notes) == (6, 2, [])
    assert part.stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("full_revision", [4, 5])
def test_it_continues_no_full_archive_of_another_history(full_revision, tmp_path: Path) -> None:
    """As in a copy of the folder that lacks the right one."""
    increment = Archive(2, 4, 6, write(tmp_path)[1])

    def full(value):
        history = [archives.put(4, b"b", value), archives.put(5, b"a", b"")][: full_revision - 3]
        return Archive(1, None, full_revision, archives.write_archive(tmp_path / "full", history))

    assert sorted(read_state([full(b""), increment]).keys) == [b"a", b"b", b"c"]
    with pytest.raises(ArchiveDamaged, match="another timeline"):
        read_state([full(b"other"), increment])
