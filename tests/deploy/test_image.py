"""Builds contrib/Containerfile with buildah, and runs a member and etcdctl in the image.

Debian with its own Python stands in for the base image, so no registry is needed. Containers are isolated by chroot,
which also works inside another container.
"""

from __future__ import annotations

import json
import os
import shlex
import tempfile
from pathlib import Path

import pytest

from tests.clients.test_container import CONTAINERFILE, instructions
from tests.deploy.host import QUICK_BUILD, provide, run, run_isolated
from tests.patience import PATIENCE_SECONDS
from tests.reference import REPOSITORY

# buildah's defaults may exceed the hard limits.
LIMITS = ("--ulimit=nofile=4096:4096", "--ulimit=nproc=4096:4096")
FLAGS = ("--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://localhost:2379")


def buildah(*arguments):
    """Its mounts disappear with the namespace."""
    return run("unshare", "--mount", "buildah", *arguments)


@pytest.fixture
def image(monkeypatch):
    base = provide("base")
    # Not in /tmp: in a container that is an overlay file system, which cannot hold another one.
    with tempfile.TemporaryDirectory(dir=base.parent) as folder:
        settings = Path(folder, "storage.conf")
        settings.write_text(f'[storage]\ndriver = "overlay"\ngraphroot = "{folder}/graph"\nrunroot = "{folder}/run"\n')
        monkeypatch.setenv("CONTAINERS_STORAGE_CONF", str(settings))
        monkeypatch.setenv("BUILDAH_ISOLATION", "chroot")
        container = buildah("from", "scratch")
        buildah("add", container, base, "/")
        variables = QUICK_BUILD | {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
        buildah("config", *(f"--env={name}={value}" for name, value in variables.items()), container)
        buildah("commit", "--rm", container, instructions("FROM")[-1])
        buildah("build", *LIMITS, "--pull=never", "--file", CONTAINERFILE, "--tag=etcdkit", REPOSITORY)
        yield "localhost/etcdkit"


def run_beside_member(image, volume, command, *flags):
    """Start a member in a new container, and return the output of a command in another. Then kill the member."""
    entrypoint = json.loads(buildah("inspect", "--type=image", image))["OCIv1"]["config"]["Entrypoint"]
    member, client = (buildah("from", *LIMITS, "--pull=never", image) for _ in range(2))
    script = f"""
        buildah run --volume {volume}:/var/lib/etcdkit {member} -- {shlex.join([*entrypoint, *FLAGS, *flags])} >&2 &
        until curl --silent --fail http://127.0.0.1:2379/health >&2; do kill -0 $!; sleep 1; done
        buildah run {client} -- {command} --dial-timeout=60s --command-timeout=60s
    """
    return run_isolated(script, timeout=PATIENCE_SECONDS)


def test_a_member_keeps_its_data_in_the_volume(image, tmp_path):
    # A container engine gives a new volume the owner that its folder has in the image.
    container = buildah("from", *LIMITS, "--pull=never", image)
    owner = int(buildah("run", container, "--", "stat", "--format=%u", "/var/lib/etcdkit"))
    os.chown(tmp_path, owner, -1)

    assert run_beside_member(image, tmp_path, "etcdctl put key value") == "OK"
    assert (tmp_path / "data/member/wal").stat().st_uid == owner != 0
    # Without the extra `tracing`, this flag stops the start.
    assert run_beside_member(image, tmp_path, "etcdctl get key", "--enable-distributed-tracing") == "key\nvalue"
