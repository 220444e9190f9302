"""Builds contrib/Containerfile with buildah, into an archive that podman and containerd load.

Debian with conda-forge's Python stands in for the base image, so no registry is needed. The steps are isolated by
chroot, which also works inside another container. Their layers are cached in build/deploy.
"""

import os
from functools import cache
from pathlib import Path

from tests.deploy.host import BUILD, provide, run
from tests.support.hosts.containerfile import CONTAINERFILE, instructions
from tests.support.reference import REPOSITORY

IMAGE = "localhost/etcdkit:latest"
# buildah's defaults may exceed the hard limits.
LIMITS = ("--ulimit=nofile=4096:4096", "--ulimit=nproc=4096:4096")
STORAGE = ("--storage-driver=overlay", f"--root={BUILD}/layers", f"--runroot={BUILD}/layers/run")
BUILDAH = ("env", "BUILDAH_ISOLATION=chroot", "buildah", *STORAGE)


def buildah(*arguments):
    """Its mounts disappear with the namespace."""
    return run("unshare", "--mount", *BUILDAH, *arguments)


def make_from_files(name, source, *settings):
    if name not in buildah("images", "--format={{.Name}}:{{.Tag}}").split():
        container = buildah("from", "scratch")
        buildah("add", container, source, "/")
        buildah("config", *settings, container)
        buildah("commit", "--rm", container, name)


def save(name, archive):
    archive.unlink(missing_ok=True)
    buildah("push", name, f"docker-archive:{archive}:{name}")
    return archive


@cache
def build_image():
    """Return the archive of IMAGE. ETCDKIT_IMAGE_ARCHIVE names one that exists."""
    if given := os.environ.get("ETCDKIT_IMAGE_ARCHIVE"):
        return Path(given).absolute()
    make_from_files(instructions("FROM")[-1], provide("python"), "--env=PATH=/usr/local/bin:/usr/sbin:/usr/bin")
    buildah("build", *LIMITS, "--layers", "--pull=never", "--file", CONTAINERFILE, "--tag", IMAGE, REPOSITORY)
    return save(IMAGE, BUILD / "etcdkit.tar")


def build_pause_image(archive):
    """A kubelet starts this image first in each pod, to hold its namespaces."""
    make_from_files("localhost/pause:1", "/usr/bin/catatonit", '--entrypoint=["/catatonit", "-P"]')
    return save("localhost/pause:1", archive)
