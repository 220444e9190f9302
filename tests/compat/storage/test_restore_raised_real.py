"""`snapshot restore --bump-revision N --mark-compacted`: the real etcd and ours start from it and say the same."""

import dataclasses
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Final

import pytest

from etcdkit.pb import rpc_pb2 as pb
from tests.support.compat.both import Client
from tests.support.compat.directories import State, look, save_snapshot, write
from tests.support.harness import clean_environment, start_etcd
from tests.support.ours import ours_binary
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

BUMP: Final = 1_000_000


def test_both_kinds_of_members_go_on_from_a_raised_revision(tmp_path: Path) -> None:
    with start_etcd(tmp_path, binary=reference_binary("etcd"), name="source") as server:
        write(server, seed=1, count=100)
        save_snapshot(server, tmp_path / "saved.db")
        before = look(server)

    data_dir = tmp_path / "raised"
    command = [sys.executable, "-m", "etcdkit.cli.etcdutl.main", "snapshot", "restore", str(tmp_path / "saved.db")]
    flags = [f"--data-dir={data_dir}", "--skip-hash-check", f"--bump-revision={BUMP}", "--mark-compacted"]
    subprocess.run([*command, *flags], check=True, env=clean_environment())
    shutil.copytree(data_dir, tmp_path / "ours.etcd")
    shutil.copytree(data_dir, tmp_path / "theirs.etcd")

    seen: list[State] = []
    for name, binary in (("ours", ours_binary("etcd")), ("theirs", reference_binary("etcd"))):
        with start_etcd(tmp_path, name=name, binary=binary) as server:
            seen.append(look(server))
            with Client(server.endpoint) as client:
                old = pb.RangeRequest(key=b"x", revision=before.revision).SerializeToString()
                status = client.status("KV/Range", old)
            assert "compacted" in str(status)
    ours, theirs = seen
    ours.members.clear()  # They have different client URLs.
    theirs.members.clear()
    assert ours.cluster_id != theirs.cluster_id, "our first start draws a new one"
    assert dataclasses.replace(ours, cluster_id=theirs.cluster_id) == theirs
    assert ours.kvs == before.kvs
    assert ours.revision == before.revision + BUMP == ours.compact_revision
