"""Runs a member and etcdctl in the image with buildah. Unlike podman and a kubelet, that needs no cgroups."""

import json
import os
import re
import shlex

import pytest

from tests.deploy.host import run_isolated
from tests.deploy.image import BUILDAH, LIMITS, build_image, buildah
from tests.support.patience import PATIENCE_SECONDS

FLAGS = ("--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://localhost:2379")


@pytest.fixture
def image():
    yield buildah("pull", f"docker-archive:{build_image()}")
    buildah("rm", "--all")


def run_beside_member(image, volume, command, *flags):
    """Start a member in a new container, and return the output of a command in another. Then kill the member."""
    entrypoint = json.loads(buildah("inspect", "--type=image", image))["OCIv1"]["config"]["Entrypoint"]
    member, client = (buildah("from", *LIMITS, "--pull=never", image) for _ in range(2))
    run = shlex.join([*BUILDAH, "run"])
    script = f"""
        {run} --volume {volume}:/var/lib/etcdkit {member} -- {shlex.join([*entrypoint, *FLAGS, *flags])} >&2 &
        until curl --silent --fail http://127.0.0.1:2379/health >&2; do kill -0 $!; sleep 1; done
        {run} {client} -- {command} --dial-timeout=60s --command-timeout=60s
    """
    return run_isolated(script, timeout=PATIENCE_SECONDS)


def test_the_hot_modules_and_the_checksum_are_compiled(image):
    container = buildah("from", *LIMITS, "--pull=never", image)
    code = "import google_crc32c, etcdkit.raft.raft as raft; print(raft.__file__, google_crc32c.implementation)"

    assert buildah("run", container, "--", "python", "-c", code).endswith(".so c")


def test_a_start_finds_all_byte_code(image):
    container = buildah("from", *LIMITS, "--pull=never", image)

    log = buildah("run", container, "--", "sh", "-c", "PYTHONVERBOSE=1 etcdctl version 2>&1")

    assert set(re.findall(r"^# code object from .*\.(pyc?)\b", log, re.MULTILINE)) == {"pyc"}


def test_a_member_keeps_its_data_in_the_volume(image, tmp_path):
    # A container engine gives a new volume the owner that its folder has in the image.
    container = buildah("from", *LIMITS, "--pull=never", image)
    owner = int(buildah("run", container, "--", "stat", "--format=%u", "/var/lib/etcdkit"))
    os.chown(tmp_path, owner, -1)

    assert run_beside_member(image, tmp_path, "etcdctl put key value") == "OK"
    assert (tmp_path / "data/member/wal").stat().st_uid == owner != 0
    # Without the extra `tracing`, this flag stops the start.
    assert run_beside_member(image, tmp_path, "etcdctl get key", "--enable-distributed-tracing") == "key\nvalue"
