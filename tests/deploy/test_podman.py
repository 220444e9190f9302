"""Runs the image and contrib/compose with podman, in a sandbox."""

from __future__ import annotations

import json

import pytest

from etcdkit import Client
from tests.deploy.image import IMAGE, build_image
from tests.deploy.sandbox import sandbox
from tests.patience import PATIENCE_SECONDS, wait_until
from tests.reference import REPOSITORY, start_reference_etcd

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


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    archive = build_image()
    with sandbox(tmp_path_factory.mktemp("podman")) as box:
        box.run("tee", "/etc/containers/containers.conf", input=SETTINGS)
        box.run("podman", "load", "--input", archive)
        yield box


def ctl(host, container, *arguments):
    return host.run("podman", "exec", container, "etcdctl", *TIMEOUTS, *arguments)


def stop(host, container):
    """Return the exit status."""
    host.run("podman", "stop", "--time=60", container)
    return int(host.run("podman", "wait", container))


def test_a_member_keeps_its_data_in_the_volume_with_each_form_of_command_line(host):
    start = ("podman", "run", "--detach", "--volume=data:/var/lib/etcdkit", IMAGE)
    member = host.run(*start, "--name", "x")
    ctl(host, member, "put", "key", "value")
    assert host.run("podman", "exec", member, "stat", "-c%u:%g", "/var/lib/etcdkit/data/member/wal") == "999:999"
    assert stop(host, member) == 0

    # Without the extra `tracing`, the last flag stops the start.
    member = host.run(*start, "/usr/local/bin/etcd", "--name", "x", "--enable-distributed-tracing")
    client = ("podman", "run", f"--network=container:{member}", IMAGE, "etcdctl", *TIMEOUTS)
    assert host.run(*client, "get", "key") == "key\nvalue"
    assert stop(host, member) == 0


@pytest.mark.parametrize("words", [[], ["etcd"], ["etcd", "--data-dir=x.etcd"]])
def test_the_working_directory_of_upstream_is_taken_over(host, tmp_path, words):
    with start_reference_etcd(tmp_path, name="x") as upstream, Client(upstream.endpoint) as client:
        client.put("key", "of upstream", timeout=PATIENCE_SECONDS)

    member = host.run("podman", "run", "-d", f"--volume={tmp_path}:/var/lib/etcd", IMAGE, *words, "--name=x")

    assert ctl(host, member, "get", "key") == "key\nof upstream"
    assert stop(host, member) == 0


def test_compose_starts_three_healthy_members_that_keep_their_data(host):
    compose = ("podman-compose", "--project-name=trial", f"--file={REPOSITORY}/contrib/compose/compose.yaml")
    members = [f"trial_etcd{number}_1" for number in (1, 2, 3)]

    def is_healthy(member):
        return host.succeeds("podman", "healthcheck", "run", member)  # only systemd would run it periodically

    def start():
        host.run(*compose, "up", "--detach")
        wait_until(lambda: all(map(is_healthy, members)), pause_seconds=2)

    start()
    ctl(host, members[0], "put", "key", "value")
    host.run(*compose, "down")
    start()

    assert [ctl(host, member, "get", "key") for member in members] == ["key\nvalue"] * 3
    for port in (2379, 22379, 32379):
        assert json.loads(host.run("curl", "--silent", f"http://127.0.0.1:{port}/health"))["health"] == "true"
    assert [stop(host, member) for member in members[1:]] == [0, 0]
    assert not is_healthy(members[0])
