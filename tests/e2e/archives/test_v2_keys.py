"""A snapshot has the v2 keys and users. A backup that cannot have them says so."""

import asyncio
import json
import subprocess
import urllib.error
import urllib.request
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor

import pytest

from etcdkit import AsyncClient, Client, EtcdError, admin
from etcdkit.admin.archive.folder import list_archives
from etcdkit.admin.backup.saver import METRICS_NAME
from tests.e2e.archives.archiver import Archiver
from tests.support.harness import clean_environment, start_etcd
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)

LARGE = "x" * 100_000  # several blobs of the download


def ask(member, verb, path, body=None, *, user=""):
    headers = {"Authorization": "Basic " + b64encode(user.encode()).decode()} if user else {}
    request = urllib.request.Request(f"{member.client_url}/v2/{path}", body and body.encode(), headers, method=verb)
    try:
        with urllib.request.urlopen(request, timeout=PATIENCE_SECONDS) as response:
            return response.status, json.loads(response.read() or "{}")
    except urllib.error.HTTPError as error:
        with error:
            return error.code, json.load(error)


def run(program, *words):
    command = [program, *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, env=clean_environment(), timeout=PATIENCE_SECONDS)


def save(member, *words):
    return run(ours_binary("etcdctl"), f"--endpoints={member.endpoint}", "snapshot", "save", *words)


def restored(folder, source, *words, etcdutl=None, etcd=None):
    done = run(etcdutl or ours_binary("etcdutl"), "snapshot", "restore", source, f"--data-dir={folder}/new", *words)
    assert done.returncode == 0, done.stderr
    return start_etcd(folder, name="restored", binary=etcd or ours_binary("etcd"), data_dir=folder / "new")


def fill(member):
    with patient_client([member.endpoint]) as client:
        client.kv.put(b"v3", b"kept")
    assert ask(member, "PUT", "keys/net/config", f"value={LARGE}&ttl=5000")[0] == 201
    assert ask(member, "PUT", "keys/_hidden", "value=1")[0] == 201
    return ask(member, "GET", "keys/net/config")[1]["node"]


def enable_v2_authentication(member):
    assert ask(member, "PUT", "auth/users/root", '{"user": "root", "password": "pw"}')[0] == 201
    assert ask(member, "PUT", "auth/roles/guest", '{"role": "guest"}')[0] == 201
    assert ask(member, "PUT", "auth/enable")[0] == 200
    assert ask(member, "GET", "keys/")[0] == 401


def enable_v3_authentication(member):
    for words in ("user add root:pw", "user grant-role root root", "auth enable"):
        assert run(ours_binary("etcdctl"), f"--endpoints={member.endpoint}", *words.split()).returncode == 0


def without_v2_api(member, folder):
    member.kill()
    flags = ["--enable-v2=false"]
    return start_etcd(folder, binary=ours_binary("etcd"), data_dir=folder / "default.etcd", flags=flags)


def read_v3(member):
    with patient_client([member.endpoint]) as client:
        return client.kv.get(b"v3").kvs[0].value


@pytest.fixture
def member(tmp_path):
    with start_etcd(tmp_path, binary=ours_binary("etcd"), flags=["--bcrypt-cost=4"]) as member:
        yield member


@pytest.mark.parametrize("way", ["file", "folder", "stopped member"])
def test_keys_and_users_come_back(member, tmp_path, way):
    node, backup = fill(member), tmp_path / "backup"
    enable_v2_authentication(member)
    enable_v3_authentication(member)
    if way == "stopped member":
        member.kill()
        done = run(ours_binary("etcdutl"), "snapshot", "save", f"--data-dir={tmp_path}/default.etcd", backup)
    else:
        done = save(member, backup, "--user=root:pw", *(["--keep=1"] if way == "folder" else []))
    assert done.returncode == 0, done.stderr

    with restored(tmp_path, backup, *(["--revision=0"] if way == "folder" else [])) as new:
        found = ask(new, "GET", "keys/net/config", user="root:pw")[1]["node"]
        assert {**found, "ttl": 0} == {**node, "ttl": 0}
        assert ask(new, "GET", "keys/_hidden", user="root:pw")[0] == 200
        assert ask(new, "GET", "auth/users", user="root:wrong")[0] == 401
        assert run(ours_binary("etcdctl"), f"--endpoints={new.endpoint}", "--user=root:pw", "get", "v3").stdout == (
            "v3\nkept\n"
        )


def test_a_client_without_a_login_gets_no_v2_keys_that_need_one(member, tmp_path):
    fill(member)
    enable_v2_authentication(member)
    backup = tmp_path / "backup"

    refused = save(member, backup)
    assert LARGE.encode() not in backup.read_bytes() and b"kept" in backup.read_bytes()
    assert refused.returncode == 1 and "v3 authentication" in refused.stderr

    assert ask(member, "DELETE", "auth/enable", user="root:pw")[0] == 200
    assert save(member, backup).returncode == 0
    assert LARGE.encode() in backup.read_bytes()


def test_the_snapshot_itself_shows_that_its_v2_keys_are_withheld(member, tmp_path):
    """So it does not matter whether the endpoint answers questions about v2."""
    fill(member)
    enable_v2_authentication(member)
    assert save(member, tmp_path / "file", "--allow-missing-v2").returncode == 0
    with restored(tmp_path, tmp_path / "file", "--accept-loss") as new:
        assert read_v3(new) == b"kept" and ask(new, "GET", "keys/net/config")[0] == 404

    with without_v2_api(member, tmp_path) as closed:
        for words in ([tmp_path / "file"], [tmp_path / "folder", "--keep=1"]):
            refused = save(closed, *words)
            assert refused.returncode == 1 and "has keys of the v2 API" in refused.stderr


@pytest.mark.parametrize("is_withheld", [False, True])
def test_a_restore_without_withheld_v2_keys_needs_consent(member, tmp_path, is_withheld):
    """Other programs save such a snapshot without a word."""
    folder = tmp_path / "folder"
    fill(member)
    if is_withheld:
        enable_v2_authentication(member)
    assert save(member, folder, "--keep=1", "--allow-missing-v2").returncode == 0
    file = list_archives(folder)[0].path

    checked = run(ours_binary("etcdutl"), "snapshot", "verify", file)
    assert checked.returncode == 0 and ("has withheld" in checked.stdout + checked.stderr) == is_withheld

    target = tmp_path / "restored"
    command = [ours_binary("etcdutl"), "snapshot", "restore", file, f"--data-dir={target}"]
    done = run(*command)
    assert (done.returncode, "has withheld" in done.stderr, not target.exists()) == (is_withheld,) * 3
    if is_withheld:
        assert run(*command, "--accept-loss").returncode == 0

    with Client([member.endpoint], timeout=PATIENCE_SECONDS) as client:
        client.put("later", "in an incremental archive")
    assert save(member, folder, "--incremental", "--allow-missing-v2").returncode == 0
    assert len(list_archives(folder)) == 2
    for source, point in ((file, None), (folder, admin.PointInTime())):
        target = tmp_path / f"of {source.name}"
        if is_withheld:
            with pytest.raises(admin.AdminError, match="has withheld.*accept_loss=True"):
                admin.restore(source, target, point=point)
        report = admin.restore(source, target, admin.RestoreSettings(accept_loss=is_withheld), point=point)
        assert ["has withheld" in text for text in report.missing] == [True] * is_withheld


def save_by_client(member, path, login, **options):
    with Client([member.endpoint], timeout=PATIENCE_SECONDS, **login) as client:
        client.maintenance.save_snapshot(path, **options)


def save_by_async_client(member, path, login, **options):
    async def save_snapshot():
        async with AsyncClient([member.endpoint], timeout=PATIENCE_SECONDS, **login) as client:
            await client.maintenance.save_snapshot(path, **options)

    asyncio.run(save_snapshot())


@pytest.mark.parametrize("save_snapshot", [save_by_client, save_by_async_client])
def test_the_python_client_notices_withheld_v2_keys(member, tmp_path, save_snapshot):
    backup = tmp_path / "backup"
    save_snapshot(member, tmp_path / "without v2", {})
    fill(member)
    enable_v2_authentication(member)

    with pytest.raises(EtcdError, match="has withheld its v2 keys"):
        save_snapshot(member, backup, {})
    assert b"kept" in backup.read_bytes() and LARGE.encode() not in backup.read_bytes()
    save_snapshot(member, backup, {}, allow_missing_v2=True)

    enable_v3_authentication(member)
    save_snapshot(member, backup, {"user": "root", "password": "pw"})
    assert LARGE.encode() in backup.read_bytes()


def test_the_archiver_accepts_v2_keys_that_no_client_can_change(member, tmp_path):
    folder = tmp_path / "folder"
    fill(member)
    with without_v2_api(member, tmp_path) as closed:
        archiver = Archiver(closed.endpoint, folder, ["--incremental", "--every=200ms"])
        try:
            wait_until(lambda: len(list_archives(folder)) > 2, ignoring=FileNotFoundError)
        finally:
            archiver.process.kill()
            archiver.process.join()
    assert "v2 API" not in archiver.printed
    assert LARGE.encode() in list_archives(folder)[0].path.read_bytes()


def test_backups_that_lack_the_v2_keys_do_not_remove_the_last_that_has_them(member, tmp_path):
    folder = tmp_path / "folder"
    fill(member)
    for _ in range(2):
        assert save(member, folder, "--keep=2").returncode == 0
    whole = list_archives(folder)[-1]
    enable_v2_authentication(member)

    for _ in range(2):
        assert save(member, folder, "--keep=1").returncode == 1
        assert list_archives(folder)[:-1] == [whole]

    assert save(member, folder, "--keep=1", "--allow-missing-v2").returncode == 0
    assert len(list_archives(folder)) == 1


def test_an_incremental_archive_does_not_hide_that_its_full_one_lacks_the_v2_keys(member, tmp_path):
    """Each run is a new process, so only the archives can tell."""
    folder = tmp_path / "folder"
    fill(member)
    assert save(member, folder, "--keep=1").returncode == 0
    whole = list_archives(folder)[0]
    enable_v2_authentication(member)

    with without_v2_api(member, tmp_path) as closed:
        assert save(closed, folder, "--keep=1").returncode == 1
        with patient_client([closed.endpoint]) as client:
            client.kv.put(b"v3", b"changed")
        later = save(closed, folder, "--keep=1", "--incremental")
        assert [archive.is_full for archive in list_archives(folder)] == [True, True, False]
        assert LARGE.encode() in whole.path.read_bytes()
        assert later.returncode == 1 and "has keys of the v2 API" in later.stderr
        assert "etcd_backup_last_attempt_successful 0\n" in (folder / METRICS_NAME).read_text()

        enable_v3_authentication(closed)
        for words in ([], ["--incremental"]):
            assert save(closed, folder, "--keep=1", "--user=root:pw", *words).returncode == 0
        # The newest one has other access control, so it is an extra archive, and does not push the regular one out.
        full = [archive.path for archive in list_archives(folder) if archive.is_full]
        assert [LARGE.encode() in path.read_bytes() for path in full] == [False, True] and whole.path not in full


def test_the_v2_index_does_not_go_back(member, tmp_path):
    fill(member)
    assert save(member, tmp_path / "backup").returncode == 0
    seen = [ask(member, "PUT", "keys/token", "value=1")[1]["node"]["modifiedIndex"] for _ in range(20)][-1]

    with restored(tmp_path, tmp_path / "backup") as new:
        assert ask(new, "PUT", "keys/token", "value=2")[1]["node"]["modifiedIndex"] > seen
        assert ask(new, "GET", f"keys/token?wait=true&waitIndex={seen + 1}")[1]["errorCode"] == 401  # outdated


@pytest.mark.parametrize("version", ["3.5.37", "3.7.5"])
def test_upstream_restores_such_a_file_and_keeps_no_outdated_keys(member, tmp_path, version):
    fill(member)
    assert save(member, tmp_path / "backup").returncode == 0

    go = go_etcd(version)
    with restored(tmp_path, tmp_path / "backup", etcdutl=go / "etcdutl", etcd=go / "etcd") as theirs:
        assert read_v3(theirs) == b"kept"
        assert save(theirs, tmp_path / "later").returncode == 0
    assert LARGE.encode() in (tmp_path / "backup").read_bytes()
    assert LARGE.encode() not in (tmp_path / "later").read_bytes()


def test_a_backup_of_an_upstream_member_is_saved_and_fails(tmp_path):
    with start_etcd(tmp_path, binary=reference_binary("etcd"), flags=["--enable-v2"]) as theirs:
        assert save(theirs, tmp_path / "file").returncode == 0
        fill(theirs)

        for words in ([tmp_path / "file"], [tmp_path / "folder", "--keep=3"]):
            refused = save(theirs, *words)
            assert refused.returncode == 1 and "has keys of the v2 API" in refused.stderr
            assert save(theirs, *words, "--allow-missing-v2").returncode == 0
        assert len(list_archives(tmp_path / "folder")) == 2

        enable_v2_authentication(theirs)
        refused = save(theirs, tmp_path / "file")
        assert refused.returncode == 1 and "of the v2 API" in refused.stderr


def test_hidden_keys_of_an_upstream_member_are_found_in_its_last_events(tmp_path):
    with start_etcd(tmp_path, binary=reference_binary("etcd"), flags=["--enable-v2"]) as theirs:
        for verb, key in (("PUT", "gone"), ("DELETE", "gone"), ("PUT", "_hidden%20dir/key")):
            assert ask(theirs, verb, f"keys/{key}")[0] in (200, 201)
        refused = save(theirs, tmp_path / "file")
        assert refused.returncode == 1 and "has keys of the v2 API" in refused.stderr

        assert ask(theirs, "DELETE", "keys/_hidden%20dir?recursive=true")[0] == 200
        done = save(theirs, tmp_path / "file")
        assert done.returncode == 0 and "v2 API" not in done.stderr

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda _: ask(theirs, "PUT", "keys/gone"), range(1000)))
        assert ask(theirs, "DELETE", "keys/gone")[0] == 200
        for words in ([tmp_path / "file"], [tmp_path / "folder", "--keep=3"]):
            done = save(theirs, *words)
            assert done.returncode == 0 and "may have hidden keys" in done.stderr


def test_v3_authentication_alone_is_no_sign_of_v2_keys(member, tmp_path):
    enable_v3_authentication(member)
    assert ask(member, "GET", "keys/")[0] == 401
    done = save(member, tmp_path / "file", "--user=root:pw")
    assert done.returncode == 0 and "v2 API" not in done.stderr


def test_the_archiver_goes_on_and_shows_the_failure_while_there_are_v2_keys(member, tmp_path):
    folder = tmp_path / "folder"

    def wait_for_metric(value):
        line = f"etcd_backup_last_attempt_successful {value}\n"
        wait_until(lambda: line in (folder / METRICS_NAME).read_text(), line, ignoring=FileNotFoundError)

    archiver = Archiver(member.endpoint, folder, ["--incremental", "--every=200ms"])
    try:
        wait_for_metric(1)
        ask(member, "PUT", "keys/_hidden", "value=1")
        wait_for_metric(0)
        count = len(list_archives(folder))
        wait_until(lambda: len(list_archives(folder)) > count + 1)
        assert archiver.printed.count("has keys of the v2 API") == 1

        ask(member, "DELETE", "keys/_hidden")
        wait_for_metric(1)
    finally:
        archiver.process.kill()
        archiver.process.join()


def test_a_member_that_takes_warnings_for_errors_saves_a_snapshot(tmp_path):
    with start_etcd(tmp_path, binary=ours_binary("etcd"), environment={"PYTHONWARNINGS": "error"}) as member:
        fill(member)
        saved = save(member, tmp_path / "backup.db")
        assert saved.returncode == 0, saved.stderr
