"""These tests install packages and take minutes, so only `make deploy-test` collects them."""

import os
import secrets

import pytest

from tests.deploy.chart import Release
from tests.deploy.host import run
from tests.deploy.node import running_node
from tests.support.hosts.helm import need_helm
from tests.support.reference import REPOSITORY

collect_ignore_glob = [] if os.environ.get("ETCDKIT_DEPLOY") else ["test_*.py"]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    run(REPOSITORY / "tools/clients.sh", "helm")
    need_helm()
    with running_node(tmp_path_factory.mktemp("node")) as node:
        yield node


@pytest.fixture
def release(node, tmp_path):
    release = Release(node, f"test-{secrets.token_hex(2)}")
    yield release
    release.remove(tmp_path)
