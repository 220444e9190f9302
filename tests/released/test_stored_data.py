"""What a release has stored opens whole: the same keys, history, hash, lease, users, alarms and v2 keys."""

import json
import subprocess
from pathlib import Path

import pytest

from etcdkit.base.errors import PermissionDenied
from etcdkit.embed.start.tickets import TicketFile
from etcdkit.pb.rpc_pb2 import NOSPACE
from etcdkit.server.upgrade.old_layout import has_checksums
from tests.released.stored_data import DIRECT, FLAGS, OPEN_V2, auto_joined, connect, read_cluster_state, read_state
from tests.support.harness import start_etcd
from tests.support.machine import released_etcd
from tests.support.ours import ours_binary
from tests.support.server.members import utl
from tools.releases import PREVIOUS

pytestmark = pytest.mark.slow(order=2)

STORED = {
    "etcdpy-0.1.0": ("stopped.etcd", "killed.etcd", "snapshot.db"),
    "etcdkit-0.1.0": ("stopped.etcd", "killed.etcd", "snapshot.db", "full", "incremental", "copied.etcd"),
    "etcdkit-0.2.0": (
        *("stopped.etcd", "killed.etcd", "snapshot.db", "full", "incremental", "copied.etcd"),
        *("histories:1", "histories:2", "3.6.etcd", "3.6.db", "3.7.etcd", "3.7.db", "auto-join"),
    ),
}
STORED["etcdkit-0.3.0"] = STORED["etcdkit-0.2.0"]
STORED["etcdkit-0.4.0"] = (*STORED["etcdkit-0.3.0"], "aged.etcd")
STORED["etcdkit-0.6.0"] = STORED["etcdkit-0.5.1"] = STORED["etcdkit-0.5.0"] = STORED["etcdkit-0.4.0"]
STORED["etcdkit-1.0.0"] = STORED["etcdkit-0.7.0"] = STORED["etcdkit-0.6.1"] = STORED["etcdkit-0.6.0"]
STORED["etcdkit-1.1.0"] = STORED["etcdkit-1.0.0"]
STORED["etcdkit-2.0.0"] = (*STORED["etcdkit-1.1.0"], "restored.etcd")
# These need the same steps of the upgrade as a release that CI opens.
ONLY_FULL = {f"etcdkit-{version}" for version in ("0.5.1", "0.6.0", "0.6.1", "0.7.0", "1.0.0")}


def case(release, *more):
    return pytest.param(release, *more, marks=[pytest.mark.full] if release in ONLY_FULL else [])


def releases_with(name):
    return [case(release) for release in STORED if name in STORED[release]]


SINGLE = [case(release, name) for release in STORED for name in STORED[release] if name != "auto-join"]


def flags_for(name):
    return FLAGS if name.startswith(("3.6", "3.7")) else (*FLAGS, OPEN_V2)


def read_expected(archives, release):
    return json.loads((archives.unpack(release) / "expected.json").read_text())


@pytest.mark.parametrize(("release", "name"), SINGLE)
def test_it_opens_whole(archives, tmp_path: Path, release: str, name: str) -> None:
    recorded = read_expected(archives, release)
    assert set(recorded) == set(STORED[release])
    path, _, history = name.partition(":")
    expected, stored = recorded[name], archives.copy(release, tmp_path, path)
    version = name[:3] if name.startswith("3.") else "3.5"
    assert expected["keys"] and expected["auth"] and expected["users"] == ["alice", "root"]
    is_restored = name == "restored.etcd"  # the restore has bumped the revision, and compacted the history
    assert (expected["keys"] == expected["old keys"]) == is_restored
    if name == "copied.etcd":  # for --force-new-cluster, see the next test
        data_dir = tmp_path / "restored.etcd"
        utl("snapshot", "restore", stored, f"--data-dir={data_dir}", "--bump-revision=0")
    elif name.endswith(".etcd"):
        data_dir = stored
        assert expected["alarms"] == ([] if is_restored else [NOSPACE])
        assert bool(expected["v2"]) == (release.startswith("etcdkit") and version == "3.5")
    else:
        data_dir = tmp_path / "restored.etcd"
        source = max(stored.glob("*.db")) if name == "full" else stored
        point = [f"--revision={expected['revision']}"] if name == "incremental" else []
        point += [f"--history={history}"] if history else []
        utl("snapshot", "restore", source, *point, f"--data-dir={data_dir}", "--bump-revision=0")

    with start_etcd(
        tmp_path, binary=ours_binary("etcd"), data_dir=data_dir, flags=flags_for(name), wait=False
    ) as member:
        assert read_state(member) == expected
        assert has_checksums(data_dir / "member/snap/db") and not (data_dir / "member/store").exists()
        with connect(member, "alice") as alice, pytest.raises(PermissionDenied):
            alice.kv.get(b"/leased")
        with connect(member) as root:
            root.maintenance.disarm()
            assert root.kv.put(b"/new", b"").header.revision == expected["revision"] + 1
        with DIRECT.open(f"{member.client_url}/version") as response:
            assert json.load(response)["etcdserver"].startswith(version)


@pytest.mark.parametrize("release", releases_with("copied.etcd"))
def test_a_copy_opens_with_force_new_cluster(archives, tmp_path: Path, release: str) -> None:
    expected, copied = read_expected(archives, release)["copied.etcd"], archives.copy(release, tmp_path, "copied.etcd")
    # The space guard would withdraw the alarm of a member that this flag drops.
    flags = [*FLAGS, OPEN_V2, "--force-new-cluster", "--reclaim-space-at-percent=0"]

    with start_etcd(tmp_path, binary=ours_binary("etcd"), data_dir=copied, flags=flags, wait=False) as member:
        found = read_state(member)

    if release == "etcdkit-0.1.0":  # its copy still lists the source's member, and dropping that bumps
        assert found["revision"] == expected["revision"] + 1_000_000_000
        assert all(found[part] == expected[part] for part in ("keys", "v2", "users", "auth", "alarms"))
    else:
        assert found == expected


@pytest.mark.parametrize("name", ["killed.etcd", "3.7.etcd"])
def test_a_rollback_to_the_previous_release_keeps_all_data(archives, tmp_path, name):
    previous = released_etcd()
    archives.copy(f"etcdkit-{PREVIOUS}", tmp_path, name)
    expected = read_expected(archives, f"etcdkit-{PREVIOUS}")[name]

    for step, binary in enumerate([ours_binary("etcd"), previous, ours_binary("etcd")]):
        with start_etcd(tmp_path, binary=binary, data_dir=tmp_path / name, flags=flags_for(name), wait=False) as member:
            assert read_state(member) == expected
            with connect(member) as root:
                root.maintenance.disarm()
                root.kv.put(b"/new/%d" % step, b"kept")
            expected = read_state(member)
        assert "self-repair:" not in (tmp_path / "default.log").read_text()


@pytest.mark.parametrize("release", releases_with("histories:2"))
def test_two_histories_stay_apart(archives, tmp_path: Path, release: str) -> None:
    revision = read_expected(archives, release)["histories:2"]["revision"]
    words = ["snapshot", "restore", archives.unpack(release) / "histories", f"--revision={revision}"]

    done = subprocess.run([ours_binary("etcdutl"), *words], cwd=tmp_path, capture_output=True, text=True)

    assert done.returncode != 0 and "--history" in done.stderr
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("release", releases_with("auto-join"))
def test_founders_keep_their_cluster_and_replace_a_lost_disk(archives, tmp_path: Path, release: str) -> None:
    expected = read_expected(archives, release)["auto-join"]
    folder = archives.copy(release, tmp_path, "auto-join")
    first, second = (TicketFile(data_dir / "member").load() for data_dir in folder.iterdir())
    assert len(first.founders) == 3 and set(first.founders) == set(second.founders)

    with auto_joined(ours_binary("etcd"), tmp_path, folder) as members:
        assert [read_cluster_state(member) for member in members] == [expected] * 3
        with connect(members[2]) as root:
            assert root.kv.put(b"/new", b"").header.revision == expected["revision"] + 1
