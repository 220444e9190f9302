"""What a release has stored opens whole: the same keys, history, hash, lease, users, alarms and v2 keys."""

from __future__ import annotations

import json
import tarfile
from pathlib import Path

import pytest

from etcdkit.base.errors import PermissionDenied
from etcdkit.pb.rpc_pb2 import NOSPACE
from tests.ours import ours_binary
from tests.reference import start_reference_etcd
from tests.released.stored_data import FLAGS, FOLDER, connect, read_state, run

pytestmark = pytest.mark.slow

STORED = {
    "etcdpy-0.1.0": ("stopped.etcd", "killed.etcd", "snapshot.db"),
    "etcdkit-0.1.0": ("stopped.etcd", "killed.etcd", "snapshot.db", "full", "incremental", "copied.etcd"),
}


@pytest.fixture(scope="module")
def unpacked(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("released")
    for release in STORED:
        with tarfile.open(FOLDER / f"{release}.tar.xz") as archive:
            archive.extraction_filter = getattr(tarfile, "tar_filter", None)  # Python before 3.11.4 has none
            archive.extractall(folder / release)
    return folder


@pytest.mark.parametrize(("release", "name"), [(release, name) for release in STORED for name in STORED[release]])
def test_it_opens_whole(unpacked: Path, tmp_path: Path, release: str, name: str) -> None:
    recorded = json.loads((unpacked / release / "expected.json").read_text())
    assert set(recorded) == set(STORED[release])
    expected, stored = recorded[name], unpacked / release / name
    assert expected["keys"] != expected["old keys"] and expected["auth"] and expected["users"] == ["alice", "root"]
    if name.endswith(".etcd"):
        data_dir = stored
        assert expected["alarms"] == [NOSPACE] and bool(expected["v2"]) == release.startswith("etcdkit")
    else:
        data_dir = tmp_path / "restored.etcd"
        source = max(stored.glob("*.db")) if name == "full" else stored
        point = [f"--revision={expected['revision']}"] if name == "incremental" else []
        run(ours_binary("etcdutl"), "snapshot", "restore", source, *point, f"--data-dir={data_dir}")
    flags = [*FLAGS, *(["--force-new-cluster"] if name == "copied.etcd" else [])]

    with start_reference_etcd(
        tmp_path, binary=ours_binary("etcd"), data_dir=data_dir, flags=flags, wait=False
    ) as member:
        assert read_state(member) == expected
        with connect(member, "alice") as alice, pytest.raises(PermissionDenied):
            alice.kv.get(b"/leased")
        with connect(member) as root:
            root.maintenance.disarm()
            assert root.kv.put(b"/new", b"").header.revision == expected["revision"] + 1
