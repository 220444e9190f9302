"""The public functions, with members of both kinds, TLS and authentication. They print nothing and leave no lock."""

import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from etcdkit import Client, admin
from etcdkit.admin import rolling_defrag
from etcdkit.admin.archive.contents import Contents
from etcdkit.testing import EtcdServer
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)


class Saved(admin.AdminLog):
    def __init__(self):
        self.event = threading.Event()

    def info(self, text):
        if text.startswith("Snapshot saved"):
            self.event.set()


@pytest.mark.parametrize("is_ours", [pytest.param(True, marks=pytest.mark.needs("binding")), False])
def test_a_program_saves_stops_restores_and_examines(is_ours, tmp_path, capfd):
    executable = "" if is_ours else str(reference_binary("etcd"))
    folder, log, stop = tmp_path / "archives", Saved(), threading.Event()
    handler = signal.getsignal(signal.SIGTERM)
    with (
        EtcdServer(executable=executable, tls=True, root_password="secret") as server,
        server.client(timeout=PATIENCE_SECONDS) as client,
    ):
        with ThreadPoolExecutor(1) as pool:
            settings = admin.BackupSettings(incremental=True, every=3600)
            saving = pool.submit(admin.save_archives, client, folder, settings, is_stopping=stop.is_set, log=log)
            try:
                assert log.event.wait(PATIENCE_SECONDS)
                with pytest.raises(admin.AdminError, match="another backup"):
                    admin.save_archives(client, folder)
                client.put("shop/price", "12")
            finally:
                stop.set()
            assert saving.result()[0].is_full
        revision = client.put("shop/name", "corner")
        assert admin.save_archives(client, folder, admin.BackupSettings(incremental=True))[-1].revision == revision

        assert [(row.name, row.keys) for row in admin.usage(client).rows] == [(b"shop/", 2)]
        assert list(admin.defragment(client, min_free=0)) == [f"https://{server.endpoint}"]
        found = admin.diagnose(client, skip="syncs,certificates")
        assert [finding.check for finding in found.findings] == ["quorum"]

        stranger = Client(server.endpoint, ca=client.options.ca, user="root:wrong", timeout=PATIENCE_SECONDS)
        with stranger, pytest.raises(admin.AdminError, match="ID or password$"):
            admin.save_archives(stranger, tmp_path / "refused")

    with pytest.raises(ValueError, match=r"restore\(\) needs point.at or point.revision$"):
        admin.restore(folder, tmp_path / "data")
    assert admin.restore(folder, tmp_path / "data", point=admin.PointInTime()).is_complete
    assert list(Contents(tmp_path / "data/member/snap/db").entries()) == [b"shop/name", b"shop/price"]
    with pytest.raises(admin.AdminError, match="not in the archives"):
        admin.restore(folder, tmp_path / "other", point=admin.PointInTime(revision=revision + 1))
    with pytest.raises(ValueError, match="must not be empty"):
        admin.restore(folder, "", point=admin.PointInTime())
    assert capfd.readouterr() == ("", "") and signal.getsignal(signal.SIGTERM) == handler


@pytest.fixture
def snapshot(tmp_path):
    with EtcdServer() as server, server.client(timeout=PATIENCE_SECONDS) as client:
        client.put("key", "the-right-value")
        admin.save_archives(client, tmp_path / "archives")
    (path,) = tmp_path.glob("archives/*.db")
    return path


def test_a_restore_that_ignores_a_wrong_hash_is_not_complete(snapshot, tmp_path):
    settings = admin.RestoreSettings(skip_hash_check=True)
    assert admin.restore(snapshot, tmp_path / "right", settings).is_complete

    snapshot.write_bytes(snapshot.read_bytes().replace(b"the-right-value", b"the-wrong-value"))

    assert not admin.restore(snapshot, tmp_path / "wrong", settings).is_complete


def test_a_bump_beyond_the_last_revision_is_refused(snapshot, tmp_path):
    with pytest.raises(admin.AdminError, match="cannot bump revision 2"):
        admin.restore(snapshot, tmp_path / "data", admin.RestoreSettings(bump_revision=2**63 - 1))
    assert not (tmp_path / "data/member").exists()


@pytest.mark.parametrize(("pause", "wait_seconds", "is_defragmented"), [("500ms", 600, True), ("1h", 0.1, False)])
def test_min_free_waits_a_limited_time_for_a_compaction(monkeypatch, pause, wait_seconds, is_defragmented):
    monkeypatch.setattr(rolling_defrag, "COMPACTION_SECONDS", wait_seconds)
    flags = ["--experimental-compaction-batch-limit=4", f"--experimental-compaction-sleep-interval={pause}"]
    with EtcdServer(flags=flags, tls=True, root_password="secret") as server:
        with server.client(timeout=PATIENCE_SECONDS) as client:
            revisions = [client.put("key", "v" * 100_000) for _ in range(20)]
            assert not admin.defragment(client, min_free="60%")
            client.maintenance.compact(revisions[-1])
            assert bool(admin.defragment(client, min_free="60%")) == is_defragmented
