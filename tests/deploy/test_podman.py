"""Runs the image and contrib/compose with podman, in a sandbox."""

import json
import shutil

import pytest

from etcdkit import Client
from tests.deploy.image import IMAGE, build_image
from tests.deploy.released import install_programs
from tests.deploy.sandbox import sandbox
from tests.support.harness import start_etcd
from tests.support.machine import go_etcd
from tests.support.manual.page_blocks import shell_blocks
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import REPOSITORY

# The sandbox has no systemd, and podman's default limits may exceed the hard ones.
SETTINGS = """
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
[network]
network_backend = "netavark"
"""
TIMEOUTS = ("--dial-timeout=60s", "--command-timeout=60s")
PAGE = "docs/deploy/containers.md"


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    archive = build_image()
    with sandbox(tmp_path_factory.mktemp("podman")) as box:
        box.run("tee", "/etc/containers/containers.conf", input=SETTINGS)
        box.run("podman", "load", "--input", archive)
        yield box


def container_ctl(host, container, *arguments):
    return host.run("podman", "exec", container, "etcdctl", *TIMEOUTS, *arguments)


def stop(host, container):
    """Return the exit status."""
    host.run("podman", "stop", "--time=60", container)
    return int(host.run("podman", "wait", container))


def type_block(host, block):
    host.run("env", "-C", REPOSITORY, "bash", "-ec", block, timeout=PATIENCE_SECONDS)


def test_the_member_of_the_manual_keeps_its_data(host):
    start, remove = shell_blocks(PAGE, "One member")
    for _ in range(2):
        type_block(host, start)
        found = json.loads(container_ctl(host, "etcd", "get", "greeting", "--write-out=json"))
        type_block(host, remove)

    assert found["kvs"][0]["version"] == 2


def test_a_member_keeps_its_data_in_the_volume_with_each_form_of_command_line(host):
    start = ("podman", "run", "--detach", "--volume=data:/var/lib/etcdkit", IMAGE)
    member = host.run(*start, "--name", "x")
    container_ctl(host, member, "put", "key", "value")
    assert host.run("podman", "exec", member, "stat", "-c%u:%g", "/var/lib/etcdkit/data/member/wal") == "999:999"
    assert stop(host, member) == 0

    # Without the extra `tracing`, the last flag stops the start.
    member = host.run(*start, "/usr/local/bin/etcd", "--name", "x", "--enable-distributed-tracing")
    client = ("podman", "run", f"--network=container:{member}", IMAGE, "etcdctl", *TIMEOUTS)
    assert host.run(*client, "get", "key") == "key\nvalue"
    assert stop(host, member) == 0


@pytest.fixture(scope="module")
def old_data(tmp_path_factory):
    """A data directory of each old image's program."""
    folder = tmp_path_factory.mktemp("old")
    for old, programs in {"3.5": go_etcd("3.5.37"), "3.7": go_etcd("3.7.5"), "0.7.0": install_programs()}.items():
        member = start_etcd(folder, name="x", binary=programs / "etcd", data_dir=folder / old)
        with member, Client(member.endpoint) as client:
            client.put("key", old, timeout=PATIENCE_SECONDS)
    return folder


# The old images, the place of the volume, the data's folder in it, and the command. --entrypoint is a pod's `command`.
SETUPS = [
    ("3.5 3.7 0.7.0", "/var/lib/etcd", "x.etcd", "IMAGE"),
    ("3.5 3.7 0.7.0", "/var/lib/etcd", "data", "IMAGE /usr/local/bin/etcd --data-dir=data"),
    ("3.5 3.7", "/var/lib/etcd", "x.etcd", "--env=ETCD_CONFIG_FILE=/conf/etcd.yaml IMAGE"),
    ("3.5 3.7", "/var/lib/etcd", "x.etcd", "--entrypoint=etcd IMAGE --config-file=/conf/etcd.yaml"),
    ("3.5 3.7", "/var/lib/etcd", "data", "--entrypoint=etcd IMAGE --data-dir=data"),
    ("3.5 3.7", "/data", "x.etcd", "--workdir=/data IMAGE"),
    ("3.5", "/x.etcd", ".", "IMAGE etcd"),
    ("3.5 0.7.0", "/data", ".", "--tmpfs=/var/lib/etcd IMAGE --data-dir=/data"),
    ("0.7.0", "/x.etcd", ".", "--tmpfs=/var/lib/etcd IMAGE --config-file=/conf/etcd.yaml"),
    ("0.7.0", "/var/lib/etcdkit", "data", "IMAGE"),
    ("0.7.0", "/var/lib/etcdkit", "data", "--tmpfs=/scratch --workdir=/scratch IMAGE"),
    ("0.7.0", "/var/lib/etcdkit", "data", "IMAGE --config-file=/conf/etcd.yaml"),
]


@pytest.mark.parametrize(
    ("old", "place", "folder", "command"), [(old, *rest) for olds, *rest in SETUPS for old in [*olds.split(), "empty"]]
)
def test_the_volume_of_an_old_image_is_used(host, old_data, tmp_path, old, place, folder, command):
    volume = tmp_path / "volume"
    volume.mkdir()
    if old != "empty":
        shutil.copytree(old_data / old, volume / folder, dirs_exist_ok=True)
    (tmp_path / "etcd.yaml").write_text("name: x\ndata-dir:\n")
    options = (f"--volume={volume}:{place}", f"--volume={tmp_path}/etcd.yaml:/conf/etcd.yaml", "--env=ETCD_NAME=x")

    member = host.run("podman", "run", "--detach", "--network=none", *options, *command.replace("IMAGE", IMAGE).split())

    assert container_ctl(host, member, "get", "key") == ("" if old == "empty" else f"key\n{old}")
    assert stop(host, member) == 0
    assert (volume / folder / "member/wal").is_dir()


@pytest.mark.parametrize(("place", "folder"), [("/bitnami/etcd", "/data"), ("/var/lib/etcd", ""), ("/my data", "")])
def test_no_member_starts_empty_beside_data_in_another_place(host, old_data, tmp_path, place, folder):
    shutil.copytree(old_data / "3.5", f"{tmp_path}/volume{folder}")
    start = ("podman", "run", "--detach", "--network=none", f"--volume={tmp_path}/volume:{place}", IMAGE)

    member = host.run(*start)
    assert host.run("podman", "wait", member, timeout=PATIENCE_SECONDS) == "1"
    assert f"{place}{folder} has data" in host.run("sh", "-c", f"podman logs {member} 2>&1")

    member = host.run(*start, f"--data-dir={place}{folder}")
    assert container_ctl(host, member, "get", "key") == "key\n3.5"
    assert stop(host, member) == 0


def test_no_member_passes_over_a_relative_data_dir_below_the_root(host, old_data, tmp_path):
    shutil.copytree(old_data / "0.7.0", tmp_path / "volume")

    volume = f"--volume={tmp_path}/volume:/data"
    member = host.run("podman", "run", "--detach", "--network=none", volume, IMAGE, "--data-dir=data")

    assert host.run("podman", "wait", member, timeout=PATIENCE_SECONDS) == "1"
    assert "/data has data" in host.run("sh", "-c", f"podman logs {member} 2>&1")


def test_the_tools_resolve_paths_in_upstreams_directory(host, tmp_path):
    (tmp_path / "other").mkdir()
    volumes = (f"--volume={tmp_path}:/var/lib/etcd", f"--volume={tmp_path}/other:/backup")
    member = host.run("podman", "run", "--detach", "--network=none", *volumes, IMAGE)

    container_ctl(host, member, "snapshot", "save", "first.db")
    container_ctl(host, member, "snapshot", "save", "/backup/second.db")
    host.run("podman", "exec", member, "etcdutl", "snapshot", "restore", "/backup/second.db", "--data-dir=restored")
    host.run("podman", "exec", member, "sh", "-ec", f"etcdctl {' '.join(TIMEOUTS)} snapshot save third.db; rm third.db")

    assert all((tmp_path / name).exists() for name in ("first.db", "other/second.db", "restored/member"))
    assert stop(host, member) == 0


def test_compose_starts_three_healthy_members_that_keep_their_data(host):
    (up,) = shell_blocks(PAGE, "Three members with Compose")
    members = [f"compose_etcd{number}_1" for number in (1, 2, 3)]

    def is_healthy(member):
        return host.succeeds("podman", "healthcheck", "run", member)  # only systemd would run it periodically

    def start():
        type_block(host, up)
        wait_until(lambda: all(map(is_healthy, members)), pause_seconds=2)

    start()
    container_ctl(host, members[0], "put", "key", "value")
    type_block(host, "cd contrib/compose; podman-compose down")
    start()

    assert [container_ctl(host, member, "get", "key") for member in members] == ["key\nvalue"] * 3
    for port in (2379, 22379, 32379):
        assert json.loads(host.run("curl", "--silent", f"http://127.0.0.1:{port}/health"))["health"] == "true"
    assert [stop(host, member) for member in members[1:]] == [0, 0]
    assert not is_healthy(members[0])
