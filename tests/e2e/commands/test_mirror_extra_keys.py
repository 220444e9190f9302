"""What a mirror does about keys that only the destination has."""

import threading
from contextlib import closing

import pytest

from etcdkit.admin import mirror
from etcdkit.admin.errors import AdminError
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdctl.main import run
from etcdkit.testing import EtcdServer
from tests.support.patience import PATIENCE_SECONDS, wait_until


@pytest.fixture(scope="module")
def servers():
    with EtcdServer() as source, EtcdServer() as destination:
        yield source, destination


@pytest.fixture
def clients(servers, monkeypatch):
    """The source has a/1 to a/5. Pages are small, and a mirror ends where it would begin to watch."""
    monkeypatch.setattr(mirror, "PAGE_KEYS", 2)
    monkeypatch.setattr(mirror.MirrorJob, "_copy_changes", lambda *_: None)
    source, destination = (server.client(timeout=PATIENCE_SECONDS) for server in servers)
    with closing(source), closing(destination):
        source.delete_prefix(""), destination.delete_prefix("")
        for number in "12345":
            source.put(f"a/{number}", "new")
        yield source, destination


def make_mirror(source, destination, *flags):
    run([f"--endpoints={source.endpoint}", "make-mirror", "--prefix=a/", *flags, destination.endpoint])


def content(client):
    return {each.key.decode(): each.text for each in client.scan()}


@pytest.mark.parametrize(("flag", "kept"), [("--prune", []), ("--keep-extra", ["b/0", "b/33", "b/9"])])
def test_extra_keys_are_refused_until_a_flag_decides(servers, clients, flag, kept):
    before = dict.fromkeys(["a/7", "b/0", "b/2", "b/33", "b/5", "b/9", "c"], "old")
    for key, value in before.items():
        clients[1].put(key, value)

    with pytest.raises(Exit, match=r"the source lacks: 3, such as b/0\. Nothing was written"):
        make_mirror(*servers, "--dest-prefix=b/")
    assert content(clients[1]) == before

    make_mirror(*servers, "--dest-prefix=b/", flag)
    assert content(clients[1]) == dict.fromkeys(["a/7", "c", *kept], "old") | {f"b/{n}": "new" for n in "12345"}


def test_the_printing_of_counts_ends_with_the_command(servers, clients):
    make_mirror(*servers)
    wait_until(lambda: "mirror counts" not in [each.name for each in threading.enumerate()], "the thread's end")


def test_a_rerun_needs_a_flag_only_if_it_would_miss_a_deletion(servers, clients):
    source, destination = clients
    make_mirror(*servers)
    make_mirror(*servers)
    deleted_at = source.remove("a/3")
    source.put("a/6", "new"), destination.put("a/6", "new")

    make_mirror(*servers, f"--rev={deleted_at}")
    for flags in ([], [f"--rev={deleted_at + 1}"], [f"--rev={deleted_at + 100}"]):
        with pytest.raises(Exit, match="lacks: 1, such as a/3"):
            make_mirror(*servers, *flags)
    destination.delete("a/3")
    make_mirror(*servers)


def test_the_source_is_never_pruned(servers, clients):
    with pytest.raises(AdminError, match="the source's own keys"):
        make_mirror(servers[0], servers[0], "--no-dest-prefix", "--prune")

    assert len(content(clients[0])) == 5


def test_an_empty_source_prunes_nothing(servers, clients):
    source, destination = clients
    make_mirror(*servers)
    source.delete_prefix("a/")

    with pytest.raises(Exit, match="--prune would empty the destination"):
        make_mirror(*servers, "--prune")
    assert len(content(destination)) == 5

    destination.delete_prefix("a/")
    make_mirror(*servers, "--prune")


def test_a_key_that_the_first_revision_creates_is_not_extra(servers, clients):
    created_at = clients[0].put("a/6", "new")
    make_mirror(*servers)
    clients[0].delete("a/6")

    make_mirror(*servers, f"--rev={created_at}")

    assert clients[1].get("a/6")  # until the changes delete it
