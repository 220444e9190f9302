"""--initial-root-password-file on real members."""

import http.client
import itertools
import random
import shutil
import subprocess
import threading
import time
from contextlib import closing, contextmanager, nullcontext, suppress
from urllib.parse import urlsplit

import pytest

from etcdkit.base.errors import AuthFailed, EtcdError, NotCapable, UserEmpty
from etcdkit.base.log import close_logger
from etcdkit.cli.etcd.start import EarlyExit, prepare
from etcdkit.client.rpc import RpcClient, method
from etcdkit.pb import rpc_pb2 as pb
from tests.support.etcdctl import ctl, real_ctl
from tests.support.founded import write_founding_log
from tests.support.harness import clean_environment, free_port, read_page
from tests.support.harness_cluster import RunningCluster, start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)

OURS = ours_binary("etcd")
IN_USE = "it has been in use without authentication"
LEFT_OFF = "has no effect, because the cluster has a user root; authentication is off"
OTHER_PASSWORD = "root has another password"
ROUNDS = 3


def flags_for(folder, password):
    (folder / password).write_text(f"{password}\n")
    return [f"--initial-root-password-file={folder / password}", "--bcrypt-cost=4"]


def plan_cluster(folder, *programs):
    """Return a cluster that does not run yet. Each program is a binary and its flags."""
    cluster = RunningCluster(folder, token="etcd-cluster", tls=None, password="", environment=None)
    cluster.members = [cluster.new_member() for _ in programs]
    for member, program in zip(cluster.members, programs, strict=True):
        member.initial_cluster = cluster.list_peers()
        member.binary, member.flags = program
    return cluster


def start_one(folder, flags):
    return start_etcd_cluster(folder, 1, binaries=[OURS], flags=flags)


def read_as_root(member, password):
    """Return all keys, or None if the password is wrong."""
    with patient_client([member.client_url], user=b"root", password=password.encode()) as client:
        with suppress(AuthFailed):
            return [each.key for each in client.kv.get(b"\0", range_end=b"\0").kvs]
    return None


def is_open(member):
    with patient_client([member.client_url]) as client, suppress(UserEmpty):
        client.kv.get(b"key")
        return True
    return False


def send_http(url, verb, path, body):
    with closing(http.client.HTTPConnection(urlsplit(url).netloc, timeout=1)) as connection:
        connection.request(verb, path, body, {"Content-Type": "application/x-www-form-urlencoded"})
        return connection.getresponse().status


@contextmanager
def writing_anonymously(members):
    """Yield the ways by which a write has succeeded, and whether each gRPC port has asked for a user."""
    successes, refusals, is_over = [], set(), threading.Event()

    def write_by_grpc(url):
        while not is_over.wait(0.005):
            try:
                with RpcClient([url], dial_timeout=1, command_timeout=1) as client:
                    client.kv.put(b"anonymous", b"")
                successes.append(url)
            except UserEmpty:
                refusals.add(url)
                is_over.wait(0.05)
            except EtcdError:
                pass

    def write_by_http():
        for member in itertools.takewhile(lambda _: not is_over.wait(0.01), itertools.cycle(members)):
            for request in (("POST", "/v3/kv/put", '{"key": "YQ=="}'), ("PUT", "/v2/keys/a", "value=1")):
                with suppress(OSError, http.client.HTTPException):
                    if send_http(member.client_url, *request) < 400:
                        successes.append(request)

    urls = [url for member in members for url in (member.client_url, member.peer_url)]
    threads = [threading.Thread(target=write_by_grpc, args=[url]) for url in urls]
    threads.append(threading.Thread(target=write_by_http))
    for thread in threads:
        thread.start()
    try:
        yield successes, lambda: refusals == set(urls)
    finally:
        is_over.set()
        for thread in threads:
            thread.join()


@pytest.mark.parametrize("more_flags", [[], ["--auto-join"]], ids=["static", "auto-join"])
def test_no_anonymous_write_succeeds_while_new_members_are_killed(tmp_path, more_flags):
    rng, passwords = random.Random(1), ["first", "second", "third"]
    programs = [(OURS, [*flags_for(tmp_path, password), *more_flags]) for password in passwords]

    def count_leaders():
        return sum(member.count("became leader at term") for member in members)

    with plan_cluster(tmp_path, *programs) as cluster, writing_anonymously(members := cluster.members) as writer:
        successes, is_refused_everywhere = writer
        for member in rng.sample(members, 3):
            member.start(wait=False)
        for leaders in range(ROUNDS):
            # The entries follow an election within milliseconds. Each round of kills causes the next one.
            wait_until(lambda: count_leaders() > leaders, "an election", pause_seconds=0.002)  # noqa: B023
            time.sleep(rng.uniform(0, 0.06))
            last = max(members, key=lambda member: member.count("became leader at term"))
            victims = members if leaders else [last, rng.choice([each for each in members if each is not last])]
            for victim in victims:
                victim.kill()
            for victim in rng.sample(victims, len(victims)):
                victim.start(wait=False)
        cluster.wait_until_healthy()
        wait_until(is_refused_everywhere, "a refusal at each port")

        found = [wait_until(lambda: [read_as_root(members[0], each)], ignoring=EtcdError)[0] for each in passwords]  # noqa: B023

    assert successes == []
    assert sorted(found, key=str) == [None, None, []]
    assert [member.count(OTHER_PASSWORD) > 0 for member in members] == [keys is None for keys in found]


def test_a_member_that_waits_answers_only_monitors(tmp_path):
    metrics = f"http://127.0.0.1:{free_port()}"
    flags = [*flags_for(tmp_path, "secret"), f"--listen-metrics-urls={metrics}"]
    with plan_cluster(tmp_path, (OURS, flags), (OURS, [])) as cluster:
        member = cluster.members[0]
        write_founding_log(member.data_dir, member.name, member.initial_cluster)
        member.start(wait=False)
        wait_until(lambda: read_page(f"{metrics}/livez", timeout=PATIENCE_SECONDS)[0] == 200, ignoring=OSError)
        wait_until(lambda: member.count("added member") == 2)

        assert read_page(f"{metrics}/metrics", timeout=PATIENCE_SECONDS)[0] == 200
        assert read_page(f"{metrics}/readyz", timeout=PATIENCE_SECONDS)[0] == 503
        with pytest.raises(TimeoutError):
            read_page(f"{member.client_url}/version", timeout=0.5)
        with patient_client([member.peer_url]) as client, pytest.raises(EtcdError, match=NotCapable.text):
            client.call(method.USER_ADD, pb.AuthUserAddRequest(name=b"root", password=b"mine"))
        member.kill()


def test_with_authentication_on_the_peer_port_answers_without_a_quorum(tmp_path):
    with plan_cluster(tmp_path, (OURS, flags_for(tmp_path, "secret")), (reference_binary("etcd"), [])) as cluster:
        member, other = cluster.members
        other.start(wait=False)
        member.start()
        other.kill()
        member.stop()

        member.start(wait=False)

        def is_asked_for_user():
            with patient_client([member.peer_url]) as client, suppress(UserEmpty):
                client.cluster.member_list(linearizable=False)
                return False
            return True

        wait_until(is_asked_for_user, "an answer at the peer port", ignoring=EtcdError)
        member.kill()


def test_a_member_takes_over_from_an_upstream_leader(tmp_path):
    with plan_cluster(
        tmp_path, (reference_binary("etcd"), []), (reference_binary("etcd"), []), (OURS, flags_for(tmp_path, "secret"))
    ) as cluster:
        *upstream, ours = cluster.members
        for member in upstream:
            member.start(wait=False)
        wait_until(lambda: all(member.count("ready to serve client requests") for member in upstream))

        ours.start()

        for member in cluster.members:
            assert wait_until(lambda: [read_as_root(member, "secret")], ignoring=EtcdError) == [[]]  # noqa: B023
            assert not is_open(member)


def test_later_changes_of_an_operator_stay(tmp_path):
    with start_one(tmp_path, flags_for(tmp_path, "secret")) as cluster:
        (member,) = cluster.members
        cluster.password = "secret"
        assert read_page(f"{member.client_url}/v2/keys", timeout=PATIENCE_SECONDS)[0] == 404
        assert "Role root" in cluster.ctl("user", "get", "root", "--detail")

        member.restart(flags=[*flags_for(tmp_path, "other"), "--enable-v2"])
        assert wait_until(lambda: member.count(OTHER_PASSWORD)) == 1
        assert read_page(f"{member.client_url}/v2/keys", timeout=PATIENCE_SECONDS)[0] == 200

        with cluster.client() as client:
            client.call(method.USER_CHANGE_PASSWORD, pb.AuthUserChangePasswordRequest(name=b"root", password=b"new"))
        member.restart()
        assert read_as_root(member, "new") == []
        assert member.count(OTHER_PASSWORD) == 1

        cluster.password = "new"
        cluster.ctl("auth", "disable")
        (tmp_path / "other").unlink()
        member.restart()
        assert is_open(member)
        doctor = ctl(member.client_url, "doctor")
        assert "critical (authentication): Authentication is off, although" in doctor.stdout
        cluster.ctl("auth", "enable")
        assert "Authentication is off" not in ctl(member.client_url, "--user=root:new", "doctor").stdout
    assert member.count(LEFT_OFF) == 1  # only a stop waits for the thread that writes the log


def assert_is_refused(member, flags, text):
    """Twice, as under a service manager."""
    member.stop()
    member.flags = flags
    before, served = member.count(text), member.count("ready to serve client requests")
    for _ in range(2):
        member.start(wait=False)
        assert member.running.process.wait(PATIENCE_SECONDS) == 1
    assert member.count(text) == before + 4
    assert member.count("ready to serve client requests") == served


def test_a_cluster_that_has_served_without_a_key_is_protected(tmp_path):
    with start_one(tmp_path, []) as cluster:
        (member,) = cluster.members

        member.restart(flags=flags_for(tmp_path, "secret"))

        assert not is_open(member)
        assert read_as_root(member, "secret") == []


@pytest.mark.parametrize("commands", [["put key value", "del key"], ["user add a:secret", "user delete a"]], ids=str)
def test_a_cluster_in_use_stops_the_start_until_the_advice_is_followed(tmp_path, commands):
    flags = flags_for(tmp_path, "secret")
    with start_one(tmp_path, []) as cluster:
        (member,) = cluster.members
        for command in commands:
            cluster.ctl(*command.split())

        assert_is_refused(member, flags, IN_USE)

        member.flags = []
        member.start()
        assert is_open(member)
        cluster.ctl("user", "add", "root:mine")
        cluster.ctl("auth", "enable")
        member.restart(flags=flags)
        assert read_as_root(member, "mine") == []


def test_v2_keys_count_as_use_and_get_a_warning(tmp_path):
    flags = flags_for(tmp_path, "secret")
    with start_one(tmp_path, []) as cluster:
        (member,) = cluster.members
        wait_until(lambda: send_http(member.client_url, "PUT", "/v2/keys/a", "value=1") < 400, ignoring=OSError)
        assert_is_refused(member, flags, IN_USE)

        member.flags = []
        member.start()
        cluster.ctl("user", "add", "root:mine")
        member.restart(flags=flags)

    assert member.count("turns off the v2 API, which has been used") == 1


def restore(cluster, program, *commands):
    """Run the commands, stop the members, and give each a restore of the result."""
    backup = cluster.members[0].data_dir.parent / "backup.db"
    for command in [*commands, f"snapshot save {backup}"]:
        real_ctl(cluster.members[0].client_url, *command.split())
    for member in cluster.members:
        member.stop()
        member.data_dir = member.data_dir.with_name(f"restored-{member.name}")
        identity = [f"--name={member.name}", f"--initial-cluster={member.initial_cluster}"]
        identity += [f"--initial-advertise-peer-urls={member.peer_url}", f"--data-dir={member.data_dir}"]
        command = [program, "snapshot", "restore", backup, *identity]
        subprocess.run(command, env=clean_environment(), capture_output=True, check=True)


@pytest.mark.parametrize(
    ("find_program", "count", "commands"),
    [
        (reference_binary, 1, ["put key value"]),
        (reference_binary, 1, ["put key value", "user add app:secret", "user delete app", "role add root"]),
        (ours_binary, 3, ["put key value", "role add reader"]),
    ],
    ids=["keys", "former user", "three members"],
)
def test_a_restored_cluster_without_users_is_protected(tmp_path, find_program, count, commands):
    with start_etcd_cluster(tmp_path, count, binaries=[find_program("etcd")] * count) as cluster:
        restore(cluster, find_program("etcdutl"), *commands)

        with writing_anonymously(cluster.members) as (successes, is_refused_everywhere):
            for member in cluster.members:
                member.binary, member.flags = OURS, flags_for(tmp_path, "secret")
                member.start(wait=False)
            wait_until(is_refused_everywhere, "a refusal at each port")

        assert successes == []
        assert wait_until(lambda: read_as_root(member, "secret"), ignoring=EtcdError) == [b"key"]


@pytest.mark.parametrize(
    ("has_flag", "command"),
    [(False, "user add app:secret"), (False, "user add root:mine"), (True, "--user=root:secret auth disable")],
)
def test_restored_users_without_authentication_stop_the_start(tmp_path, has_flag, command):
    flags = flags_for(tmp_path, "secret")
    with start_one(tmp_path, flags if has_flag else []) as cluster:
        restore(cluster, ours_binary("etcdutl"), command)

        assert_is_refused(cluster.members[0], flags, "the restored data has users, but authentication is off")


@pytest.mark.parametrize(
    ("content", "fault"),
    [
        (b"\r\nsecret\n", "its first line is empty"),
        ("é".encode() * 37, "longer than 72 bytes"),
        (None, "No such file"),
        ("слон".encode("utf-16"), "save it as UTF-8"),
        ("zoë".encode("cp1252"), "save it as UTF-8"),
    ],
)
def test_a_bad_password_stops_a_new_member_before_it_writes(tmp_path, content, fault):
    if content is not None:
        (tmp_path / "password").write_bytes(content)
    with plan_cluster(tmp_path, (OURS, [f"--initial-root-password-file={tmp_path / 'password'}"])) as cluster:
        (member,) = cluster.members
        member.start(wait=False)

        assert member.running.process.wait(PATIENCE_SECONDS) == 1
        assert member.count(fault)
        assert not (member.data_dir / "member/wal").exists()


@pytest.mark.parametrize(
    ("flags", "variables"), [(["--initial-root-password-file=x"], {}), ([], {"ETCD_INITIAL_ROOT_PASSWORD_FILE": "x"})]
)
def test_a_configuration_file_does_not_hide_the_setting(tmp_path, capfd, flags, variables):
    file = tmp_path / "etcd.yaml"
    arguments = ["etcd", f"--config-file={file}", *flags]
    file.write_text(f"data-dir: {tmp_path / 'data'}\n")
    with pytest.raises(EarlyExit):
        prepare(arguments, variables)
    assert "add the key initial-root-password-file" in capfd.readouterr().err

    file.write_text(f"{file.read_text()}initial-root-password-file: other\n")
    prepared = prepare(arguments, variables)
    close_logger(prepared.log)
    assert prepared.config.initial_root_password_file == "other"


@pytest.mark.parametrize(
    ("flag", "variables", "is_refused"),
    [
        ("--name=a", {}, False),
        ("--initial-root-password-file=", {}, True),
        ("--name=a", {"ETCD_INITIAL_ROOT_PASSWORD_FILE": ""}, True),
        ("--name=a", {"ETCD_INITIAL_ROOT_PASSWORD_FILE": "secret"}, False),
        ("--config-file=etcd.yaml", {}, True),
    ],
)
def test_an_empty_setting_stops_the_start(tmp_path, monkeypatch, capfd, flag, variables, is_refused):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "etcd.yaml").write_text('initial-root-password-file: ""')

    with pytest.raises(EarlyExit) if is_refused else nullcontext():
        close_logger(prepare(["etcd", flag], variables).log)

    assert ("initial-root-password-file is empty" in capfd.readouterr().err) == is_refused


def test_a_password_that_is_lost_before_it_was_set_stops_the_member(tmp_path):
    with plan_cluster(tmp_path, (OURS, flags_for(tmp_path, "secret")), (reference_binary("etcd"), [])) as cluster:
        member, other = cluster.members
        write_founding_log(member.data_dir, member.name, member.initial_cluster)
        member.start(wait=False)
        wait_until(lambda: member.count("added member"))
        member.kill()
        (tmp_path / "secret").unlink()

        other.start(wait=False)
        member.start(wait=False)

        assert member.running.process.wait(PATIENCE_SECONDS) == 1
        assert not member.count("ready to serve client requests")
        other.kill()


def test_auto_join_replaces_a_lost_disk_with_the_initial_password(tmp_path):
    with plan_cluster(tmp_path, *[(OURS, ["--auto-join", *flags_for(tmp_path, "secret")])] * 3) as cluster:
        for member in cluster.members:
            member.start(wait=False)
        cluster.wait_until_healthy()
        lost = cluster.members[2]
        lost.kill()
        shutil.rmtree(lost.data_dir)

        lost.start()

        assert read_as_root(lost, "secret") == []
