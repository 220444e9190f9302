"""Scripts for upstream copy, empty and replace member/snap and member/wal. None of them may lead to old data."""

import subprocess
from contextlib import contextmanager

import pytest

from etcdkit import Client
from tests.support.harness import clean_environment, free_port, start_etcd
from tests.support.machine import GO_VERSIONS, go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

QUICK = ("--heartbeat-interval=20", "--election-timeout=200")
REPLACE = "rm -r $M/snap $M/wal; mv default.etcd/member/* $M"
OVERLAY = "cp -r default.etcd/member data"
ONLY_DB = "rm -r $M/snap/* $M/wal; cp default.etcd/member/snap/db $M/snap"


class Host:
    """One member in `data`, whose only key is `k`."""

    def __init__(self, folder):
        self.folder, self.member = folder, folder / "data/member"
        self.ports = {"client_port": free_port(), "peer_port": free_port()}
        self.flags = [*QUICK]

    @contextmanager
    def serving(self, binary=None):
        options = {"binary": binary or ours_binary("etcd"), "flags": self.flags, **self.ports}
        with (
            start_etcd(self.folder, data_dir=self.member.parent, **options) as server,
            Client(server.client_url, timeout=PATIENCE_SECONDS) as client,
        ):
            yield client

    def swap(self, value, binary=None):
        """Start, replace the value, stop; return the value that was served."""
        with self.serving(binary) as client:
            found = client.get("k")
            client.put("k", value)
            return found.text if found else None

    def shell(self, script):
        environment = clean_environment({"M": str(self.member)})
        subprocess.run(["sh", "-ec", script], cwd=self.folder, env=environment, check=True)

    def restore_after_mistake(self, etcdutl, flags="--data-dir default.etcd"):
        """Leave "mistake" in the member, and a restore of "good" in `default.etcd`."""
        with self.serving() as client:
            client.put("k", "good")
            self.shell(
                f"{reference_binary('etcdctl')} --endpoints 127.0.0.1:{self.ports['client_port']} snapshot save s.db"
            )
            for _ in range(20):
                client.put("k", "mistake")
        url = f"http://127.0.0.1:{self.ports['peer_port']}"
        flags += f" --initial-cluster default={url} --initial-advertise-peer-urls {url}"
        self.shell(f"{etcdutl} snapshot restore s.db {flags}")


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


@pytest.mark.parametrize("version", GO_VERSIONS)
def test_a_restore_by_upstream_replaces_the_store_and_upstream_then_refuses(host, version):
    host.restore_after_mistake(go_etcd(version) / "etcdutl")
    host.shell(REPLACE)

    assert host.swap("new") == "good"
    with pytest.raises(RuntimeError, match="exited with"):
        host.swap("wrong", go_etcd(version) / "etcd")
    assert host.swap("newer") == "new"


@pytest.mark.parametrize(
    ("script", "flag"),
    [(REPLACE, "--auto-join"), (OVERLAY, "--snapshot-count=2")],
    ids=["auto-join", "beside old snapshots"],
)
def test_a_restore_is_served_beside_what_the_script_has_left(host, script, flag):
    host.flags.append(flag)
    host.restore_after_mistake(ours_binary("etcdutl"), flags="")
    old_snapshots = {path.name for path in host.member.glob("snap/*.snap")}
    host.shell(script)

    assert host.swap("new") == "good"
    assert host.swap("newer") == "new"
    assert script != OVERLAY or old_snapshots == {path.stem for path in host.member.glob("snap/*.unused")}


def test_the_db_of_a_restore_is_enough_and_upstream_does_not_serve_the_log_alone(host):
    host.restore_after_mistake(reference_binary("etcdutl"))
    host.shell(ONLY_DB)

    with host.serving() as client:
        assert client.get("k").text == "good"
        wait_until(lambda: any(host.member.glob("snap/*.snap")))
    with pytest.raises(RuntimeError, match="exited with"):
        host.swap("wrong", reference_binary("etcd"))
    assert host.swap("new") == "good"


@pytest.mark.parametrize("version", GO_VERSIONS)
def test_after_a_migration_upstream_refuses_and_changes_nothing(host, version):
    upstream = go_etcd(version) / "etcd"
    host.swap("old", upstream)
    assert host.swap("ours") == "old"

    with pytest.raises(RuntimeError, match="exited with"):
        host.swap("wrong", upstream)
    assert host.swap("") == "ours"


@pytest.mark.parametrize(
    ("script", "served"),
    [
        ("rm -r $M/snap $M/wal", None),
        ("rm -r $M/snap $M/wal/*.wal", None),
        ("touch $M/wal/0.tmp $M/wal/x.wal.broken; rm $M/snap/* $M/wal/*.wal", None),
        ("rm -r $M/snap $M/wal; cp -r cold/* $M", "old"),
        ("cp -r cold/* $M", "old"),
        ("cp cold/snap/db $M/snap", "new"),
        ("mv $M was; mkdir $M; cp -r was/snap was/wal $M", "new"),
        ("rm $M/wal/store-id", "new"),
    ],
)
def test_other_scripts_give_the_data_that_upstream_would_serve(host, script, served):
    host.swap("old", reference_binary("etcd"))
    host.shell("cp -r $M cold")
    host.swap("new")

    host.shell(script)

    assert host.swap("") == served


def test_a_log_alone_is_served_unless_it_continues_an_import(host):
    """Upstream serves both. But the second may have begun beside a restored database, whose keys it would lack."""
    host.swap("ours")
    host.shell("rm -r $M/snap")
    assert host.swap("") == "ours"

    host.shell("rm -r $M")
    host.swap("old", reference_binary("etcd"))
    host.swap("new")
    host.shell("rm -r $M/snap")
    with pytest.raises(RuntimeError, match="may lack some of its keys"):
        host.swap("")
    host.shell(f"mv data old; {ours_binary('etcdutl')} snapshot restore old --data-dir data")
    assert host.swap("") == "new"


@pytest.mark.parametrize("flag", ["--name=default", "--auto-join"])
def test_folders_that_are_mounted_late_are_served(host, flag):
    host.flags.append(flag)
    host.swap("real")
    host.shell("mkdir volume; mv $M/snap $M/wal volume; mkdir $M/snap $M/wal")
    assert host.swap("meanwhile") is None  # as upstream

    host.shell("rm -r $M/wal; mv volume/wal $M")
    with pytest.raises(RuntimeError, match="Check --data-dir, --wal-dir and their volumes"):
        host.swap("")
    for command in ("snapshot restore data", "export-data-dir new --data-dir data"):
        host.shell(f"{ours_binary('etcdutl')} {command} 2>&1 | grep 'and their volumes'")

    host.shell("rm -r $M/snap; mv volume/snap $M")
    assert host.swap("new") == "real"
    assert host.swap("") == "new"


def test_a_db_of_another_member_is_refused(host, tmp_path):
    (tmp_path / "other").mkdir()
    Host(tmp_path / "other").swap("foreign", reference_binary("etcd"))
    with host.serving() as client:
        for _ in range(9):
            client.put("k", "own")
    host.shell("cp other/data/member/snap/db $M/snap")

    with pytest.raises(RuntimeError, match="have no member in common"):
        host.swap("")
    host.shell("rm $M/snap/db")
    assert host.swap("") == "own"


def test_a_rescue_from_the_imported_file_prefers_the_verified_records_of_the_store(host):
    host.restore_after_mistake(reference_binary("etcdutl"))
    host.shell(REPLACE)
    with host.serving() as client:
        client.put("later", "written-later")
        client.maintenance.defragment(f"127.0.0.1:{host.ports['client_port']}")  # no older state remains
    host.shell("sed -i s/written-later/written-LATER/ $M/snap/db; sed -i s/good/GOOD/ $M/snap/db.imported")

    host.shell(f"mv data old; {ours_binary('etcdutl')} snapshot restore old --data-dir data >report 2>&1")

    assert "db.imported" in (host.folder / "report").read_text()
    with host.serving() as client:
        assert (client.get("k").text, client.get("later").text) == ("good", "written-later")


@pytest.mark.parametrize(
    ("flags", "refusal"),
    [("--bump-revision 1000 --mark-compacted", "lacks the restored keys"), ("--bump-revision=0", "may lack some")],
)
def test_a_log_that_upstream_began_beside_a_restored_db_is_not_served_alone(host, flags, refusal):
    host.restore_after_mistake(ours_binary("etcdutl"), flags)
    host.shell(ONLY_DB)
    assert host.swap("upstream's", go_etcd(GO_VERSIONS[0]) / "etcd") == "good"
    assert host.swap("ours") == "upstream's"

    host.shell("mv $M/snap unmounted")
    with pytest.raises(RuntimeError, match=refusal):
        host.swap("wrong")
    host.shell(f"{ours_binary('etcdutl')} snapshot restore $M/.. --data-dir rescued --accept-loss 2>report")
    assert "UNCERTAIN: keys" in (report := (host.folder / "report").read_text()) or "MISSING: the keys" in report
    host.shell("mv -T unmounted $M/snap")
    assert host.swap("") == "ours"
