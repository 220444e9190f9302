"""A member whose log is damaged names the command that saves its data, and it works (docs/operate/recovery.md)."""

import json
import os
import subprocess
from pathlib import Path

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.bolt.reader import BoltReader
from tests.support.compat.both import Client
from tests.support.harness import clean_environment, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

SECTOR_BYTES = 512


def files_below(folder: Path) -> dict[Path, int]:
    return {path: path.stat().st_mtime_ns for path in folder.rglob("*") if path.is_file()}


def test_the_command_in_the_refusal_saves_the_data(tmp_path: Path) -> None:
    with start_etcd(tmp_path, binary=ours_binary("etcd")) as server, Client(server.endpoint) as client:
        for number in range(40):
            client.call("KV/Put", pb.PutRequest(key=b"key%d" % number, value=b"v" * 100), pb.PutResponse)
    data_dir = server.data_dir
    [log] = data_dir.rglob("*.wal")
    with log.open("r+b") as file:
        file.seek(4 * SECTOR_BYTES)
        file.write(bytes(SECTOR_BYTES))

    again = start_etcd(tmp_path, binary=ours_binary("etcd"), wait=False)
    assert again.process.wait(PATIENCE_SECONDS) == 1
    reason = json.loads((tmp_path / "default.log").read_text().splitlines()[-1])["error"]
    assert "is corrupt at offset" in reason

    before = files_below(data_dir)
    environment = clean_environment()
    environment["PATH"] = f"{ours_binary('etcdutl').parent}{os.pathsep}{environment['PATH']}"
    subprocess.run(reason.rpartition(" run: ")[2], shell=True, env=environment, check=True)

    assert files_below(data_dir) == before
    with StoreReader(data_dir / "member/snap/db") as old, BoltReader(f"{data_dir}.restored/member/snap/db") as new:
        records = [item for items in old.iterate(b"key") for item in items]
        assert len(records) == 40
        *restored, bump = [item for items in new.iterate(b"key") for item in items]
        assert (restored, bump[1]) == (records, b"")
