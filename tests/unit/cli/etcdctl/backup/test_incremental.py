"""An incremental archive is complete even if the cluster fails meanwhile."""

from __future__ import annotations

from pathlib import Path

from etcdkit.base.errors import EtcdError
from etcdkit.cli.etcdctl.backup.follower import Follower, FollowerStopped
from etcdkit.cli.etcdctl.backup.incremental import write_incremental
from etcdkit.cli.etcdctl.backup.times import Times
from etcdkit.cli.etcdutl.archive.verify import verify_archive
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.cli.etcdctl.backup.fake_client import fake_client, put


def test_what_came_before_a_failure_is_saved(tmp_path: Path) -> None:
    error = EtcdError("gone")
    for number, failure in enumerate((error, FollowerStopped())):
        client = fake_client([rpc.WatchResponse(events=[put(b"a", 5), put(b"b", 6)]), failure], revision=5)
        part = tmp_path / str(number)

        times = Times(tmp_path / f"{number}.times")
        reported = write_incremental(part, Follower(client, client, 4, times), times, lambda: False)

        assert reported is (error if failure is error else None)
        summary = verify_archive(part)
        assert (summary.revision, summary.revisions, summary.notes) == (6, 2, [])
        assert part.stat().st_mode & 0o077 == 0
