"""The command that repairs an installation without a server."""

import json
import shlex
import sys

import pytest

from etcdkit.base.install.reinstall import describe_reinstall

GIT = {"vcs_info": {"vcs": "git", "commit_id": "abc"}}


@pytest.fixture
def record(tmp_path, monkeypatch):
    directory = tmp_path / "etcdkit-1.dist-info"
    directory.mkdir()
    (directory / "METADATA").write_text("Name: etcdkit\nVersion: 1\n")
    monkeypatch.syspath_prepend(tmp_path)
    return directory


@pytest.mark.parametrize(
    ("origin", "source"),
    [
        ({"url": "https://example.org/e.git", **GIT}, ["etcdkit[server] @ git+https://example.org/e.git@abc"]),
        ({"url": "file:///srv/e", **GIT}, ["etcdkit[server] @ git+file:///srv/e@abc"]),
        ({"url": "file:///srv/it%27s%20here", "dir_info": {}}, ["/srv/it's here[server]"]),
        ({"url": "file:///srv/e", "dir_info": {"editable": True}}, ["--editable", "/srv/e[server]"]),
        ({"url": "file:///srv/e-py3-none-any.whl", "archive_info": {}}, [".[server]"]),
        ({}, [".[server]"]),
    ],
)
def test_the_same_source_is_built_without_the_cache(record, origin, source):
    (record / "direct_url.json").write_text(json.dumps(origin))

    where, _, command = describe_reinstall().partition(": ")

    words = shlex.split(command)
    assert sys.executable in words[:3] and words[3:] == ["install", "--force-reinstall", "--no-cache-dir", *source]
    assert ("checkout" in where) == (source == [".[server]"])


def test_uv_gets_its_own_flags(record):
    (record / "INSTALLER").write_text("uv\n")
    assert describe_reinstall().endswith(" --reinstall-package=etcdkit --no-cache '.[server]'")
