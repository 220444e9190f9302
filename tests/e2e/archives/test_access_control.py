"""Users and roles change between archives: no restore gives a later secret to an earlier user."""

import shutil
from itertools import pairwise

import pytest

from etcdkit import admin
from etcdkit.admin.archive.folder import list_archives
from etcdkit.admin.archive.lineage import read_histories
from etcdkit.admin.archive.overview import list_gaps
from etcdkit.testing import EtcdServer
from tests.e2e.archives.archiver import Archiver
from tests.e2e.archives.run import read_database
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)


@pytest.fixture
def server():
    with EtcdServer(root_password="secret", flags=["--bcrypt-cost=4"]) as server:
        yield server


@pytest.fixture
def client(server):
    with server.client(timeout=PATIENCE_SECONDS) as client:
        yield client


def restore(folder, revision, **settings):
    """Return the users beside root, and what is uncertain."""
    data_dir = folder.parent / "restored"
    shutil.rmtree(data_dir, ignore_errors=True)
    point = admin.PointInTime(revision=revision)
    report = admin.restore(folder, data_dir, admin.RestoreSettings(**settings), point=point)
    return read_database(data_dir / "member/snap/db")[2].users - {b"root"}, report.uncertain


def test_a_deleted_user_does_not_come_back_beside_a_later_secret(client, tmp_path):
    folder, settings = tmp_path / "archives", admin.BackupSettings(incremental=True, keep=1)
    client.auth.add_user("alice", "password")
    admin.save_archives(client, folder, settings)
    before = client.put("key", "public")
    admin.save_archives(client, folder, settings)
    client.auth.delete_user("alice")
    secret, last = client.put("key", "secret"), client.put("other", "value")
    admin.save_archives(client, folder, settings)

    assert restore(folder, before) == ({b"alice"}, [])
    assert restore(folder, 0) == (set(), [])
    with pytest.raises(admin.AdminError, match=f"point.revision={before} or point.revision={last}"):
        restore(folder, secret)
    users, [doubt] = restore(folder, secret, accept_loss=True)
    assert users == {b"alice"} and doubt.startswith("access control: ")


def test_the_incremental_archives_outlast_an_extra_one_in_a_busy_cluster(client, tmp_path):
    class Writing(admin.AdminLog):
        def info(self, text):
            client.put("key", "between two archives")

    folder, settings = tmp_path / "archives", admin.BackupSettings(incremental=True, keep=1)
    first = admin.save_archives(client, folder, settings)[0]
    for name in "abc":
        client.auth.add_role(name)
        archives = admin.save_archives(client, folder, settings, log=Writing())

    assert archives[0] == first and sum(archive.is_full for archive in archives) == 2
    assert not list(list_gaps(read_histories(folder)))
    for revision in range(first.revision, archives[-1].revision + 1):
        restore(folder, revision, accept_loss=True)


def test_a_running_archiver_saves_at_most_one_full_archive_a_period(server, client, tmp_path):
    folder = tmp_path / "archives"
    folder.mkdir()
    archiver = Archiver(server.endpoint, folder, ["--incremental", "--every=500ms", "--user=root:secret"])
    roles = map(str, range(10**6))

    def has_three_after_a_change():
        client.auth.add_role(next(roles))
        return sum(archive.is_full for archive in list_archives(folder)) >= 3

    try:
        wait_until(has_three_after_a_change, "three full archives")
    finally:
        archiver.process.kill()
        archiver.process.join()
    times = [archive.time_ms for archive in list_archives(folder) if archive.is_full]
    assert all(later - earlier >= 498 for earlier, later in pairwise(times))
