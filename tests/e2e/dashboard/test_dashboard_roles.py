"""The dashboard in a real browser: what a user sees when roles and logins change."""

from contextlib import ExitStack

import pytest

from etcdkit import Client
from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from tests.e2e import dashboard_walk as walk
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.lent_dashboard import lent
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)

ROOT = "--user=root:secret"
ALICE = (
    "user add alice:wonder",
    "role add app",
    "role grant-permission app --prefix=true read /app/",
    "role grant-permission app --prefix=true readwrite /app/own/",
    "user grant-role alice app",
)


@pytest.fixture
def stack():
    with ExitStack() as opened:
        yield opened


def start(stack, tmp_path, whose="ours"):
    """Return a cluster of one, and a client that is root."""
    find = {"ours": ours_binary, "real": reference_binary}.get(whose, lambda name: go_etcd(whose) / name)
    cluster = stack.enter_context(start_etcd_cluster(tmp_path, 1, binaries=[find("etcd")], password="secret"))
    walk.run_commands(cluster.endpoints, *(f"{ROOT} {words}" for words in ALICE))
    return cluster, stack.enter_context(cluster.client())


def set_password(root, password):
    root.call(method.USER_CHANGE_PASSWORD, rpc.AuthUserChangePasswordRequest(name=b"alice", password=password.encode()))


def open_as_alice(stack, browser, cluster, view):
    (member,) = cluster.members
    if member.is_ours:
        page = browser.open(f"{member.client_url}/dashboard/")
        walk.log_in(page, "alice", "wonder")
    else:
        page = browser.open(stack.enter_context(lent(member.endpoint, "--user=alice:wonder")))
    page.wait_text("Healthy")
    page.wait("document.body.classList.contains('not-root')")  # The first view does not wait long for her roles.
    walk.go(page, view)
    return page


@pytest.mark.parametrize("whose", ["ours", "real"])
def test_live_ends_when_the_role_is_revoked(stack, browser, tmp_path, whose):
    cluster, root = start(stack, tmp_path, whose)
    page = open_as_alice(stack, browser, cluster, "live")
    page.wait_text("Waiting for changes")
    walk.run_commands(cluster.endpoints, f"{ROOT} user revoke-role alice app")
    if whose == "real":
        page.run("new Promise(resolve => setTimeout(resolve, 1000))")  # PERMISSION_SECONDS
    root.kv.put(b"/app/k", b"private")
    page.wait_text("No more changes are shown: your roles do not allow it.")
    assert "private" not in page.text


def test_live_ends_with_a_new_password_and_with_auth_enable(stack, browser, tmp_path):
    cluster, root = start(stack, tmp_path)
    page = open_as_alice(stack, browser, cluster, "live")
    page.wait_text("Waiting for changes")
    with page.hidden():
        set_password(root, "new")
        root.kv.put(b"/app/k", b"private")
        page.wait("document.querySelector('.login')")

    walk.run_commands(cluster.endpoints, f"{ROOT} auth disable")
    page = browser.open(f"{cluster.members[0].client_url}/dashboard/#/live")
    page.wait_text("Waiting for changes")
    with page.hidden():
        walk.run_commands(cluster.endpoints, "auth enable", f"{ROOT} put /app/k private")
        page.wait("document.querySelector('.login')")
    assert "private" not in page.text


def test_live_and_a_dialog_outlive_a_login(stack, browser, tmp_path):
    cluster, root = start(stack, tmp_path)
    page = open_as_alice(stack, browser, cluster, "live")
    page.type("input.mono", "/app/own/")
    page.wait_text("Waiting for changes")
    root.kv.put(b"/app/own/before", b"")
    page.wait_text("/app/own/before")
    cluster.members[0].restart()
    wait_until(lambda: root.kv.put(b"/app/own/meanwhile", b""), "a put", ignoring=EtcdError)
    page.wait_text("The login ends when you reload or close this tab.")
    walk.log_in(page, "alice", "wonder")
    page.wait_text("/app/own/meanwhile")
    assert "/app/own/before" in page.text and "Interrupted since" in page.text

    walk.go(page, "keys")
    page.click("New key")
    page.type("dialog textarea", "typed")
    for password, user, dialogs in (("wonder", "alice", ["typed"]), ("secret", "root", [])):
        set_password(root, "wonder")
        page.wait("document.querySelector('.login') && !document.querySelector('dialog[open]')")
        walk.log_in(page, user, password)
        page.wait(f"document.querySelectorAll('dialog[open]').length === {len(dialogs)}")
        assert page.run("[...document.querySelectorAll('dialog[open] textarea')].map(it => it.value)") == dialogs
    assert not page.problems


@pytest.mark.parametrize("whose", ["ours", "real", "3.7.5"])
def test_a_reader_sees_the_leases_of_her_keys(stack, browser, tmp_path, whose):
    cluster, root = start(stack, tmp_path, whose)
    held = {0xA1: [b"/app/read"], 0xA2: [b"/app/own/1"], 0xA3: [b"/app/own/2", b"/secret"], 0xA4: [b"/other"], 0xA5: []}
    for lease, keys in held.items():
        root.lease.grant(900, lease)
        walk.put_many(root, keys, lease=lease)
    page = open_as_alice(stack, browser, cluster, "leases")
    page.wait_text("/app/read")
    rows = "[...document.querySelectorAll('tbody tr')].map(row => [row.cells[0].innerText, row.cells[3].innerText])"
    assert page.run(rows) == [["a1", ""], ["a2", "End …"], ["a3", ""]]
    page.click("a3")
    page.wait_text("Lease a3")
    page.wait_text("/app/own/2")
    assert "keys that you may not read" in page.text and "/secret" not in page.text and "End" not in page.text


def test_a_user_finds_the_queues_that_her_roles_cover(stack, browser, tmp_path):
    cluster, _ = start(stack, tmp_path)
    with Client(cluster.endpoints, user="root", password="secret", timeout=PATIENCE_SECONDS) as root:
        for name in ("/a", "/app/own/mine", "/app/read", "/secret"):
            root.queue(name).put("job")
    page = open_as_alice(stack, browser, cluster, "queues")
    page.wait("document.querySelectorAll('[data-head=Waiting]').length === 2")
    assert "/secret" not in page.text
    page.click("/app/read")
    page.click("Waiting")
    page.wait_text("Ready since")
    assert "Pause" not in page.text and "Remove" not in page.text
    page.click("Queues")
    page.click("/app/own/mine")
    page.click("Pause …")
    page.click("Pause")
    page.wait_text("No worker takes a job.")
