"""The dashboard in a real browser. `make browser` runs these tests alone."""

import subprocess
from pathlib import Path

import pytest

from etcdkit.base.version import RELEASE
from tests.e2e import dashboard_walk as walk
from tests.support.browser import Browser, Page
from tests.support.dashboard_data import fill
from tests.support.harness import clean_environment, start_etcd
from tests.support.harness_cluster import RunningCluster, start_etcd_cluster
from tests.support.lent_dashboard import lent
from tests.support.ours import ours_binary
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)


def test_each_view(tmp_path: Path, browser: Browser) -> None:
    with start_etcd(tmp_path, binary=ours_binary("etcd")) as etcd, patient_client([etcd.endpoint]) as client:
        fill(client)
        page = browser.open(f"{etcd.client_url}/dashboard/")
        page.wait_text("Healthy: single voter")
        page.wait_text(f"etcdkit {RELEASE}")
        walk.try_functions(page)
        walk.look_around(page)
        walk.change_keys(page, client)
        assert not page.problems


@pytest.mark.parametrize("whose", ["ours", "real"])
def test_v2_keys_are_pointed_out(tmp_path, browser, whose):
    binary = ours_binary("etcd") if whose == "ours" else reference_binary("etcd")
    with start_etcd(tmp_path, binary=binary, flags=["--enable-v2"]) as etcd, lent(etcd.endpoint) as address:
        page = browser.open(f"{etcd.client_url}/dashboard/" if whose == "ours" else address)
        page.wait_text("Healthy:")
        assert walk.call(page, "api", "ask", "v2") == {"has_keys": False}
        command = [ours_binary("etcdctl"), f"--endpoints={etcd.client_url}", "set", "/old", "1"]
        subprocess.run(command, check=True, env=clean_environment({"ETCDCTL_API": "2"}), capture_output=True)

        page.click("Keys")
        page.wait_text("This cluster has v2 keys. This view shows only v3 keys.")
        page.click("Maintenance")
        page.wait_text("An upstream member's snapshot omits them. So does any snapshot if only v2 has authentication.")
        assert not page.problems


# Replaces the histogram in each overview, so that all new syncs take a little less than `syncSeconds`.
SET_SYNC_TIMES = """
const original = window.fetch;
let count = 1e6;
window.fetch = async (...given) => {
  const response = await original(...given);
  if (!response.url.endsWith("/overview")) return response;
  const state = await response.json();
  state.members[0].numbers.fsync = [[syncSeconds, (count += 100)]];
  return Response.json(state);
};
"""


def test_a_member_is_shown_with_its_id_and_a_slow_disk(tmp_path, browser):
    with start_etcd(tmp_path, binary=ours_binary("etcd")) as etcd, patient_client([etcd.endpoint]) as client:
        page = browser.open(f"{etcd.client_url}/dashboard/")
        page.wait_text(f"{client.maintenance.status().header.member_id:x}")

        page.run("window.syncSeconds = 0.008;" + SET_SYNC_TIMES)
        page.wait_text("7.9 ms")
        assert "slow disk" not in page.text and "above the limit" not in page.text
        page.run("window.syncSeconds = 0.016")
        page.wait_text("slow disk")
        page.wait_text("above the limit of 10 ms")


def enable_auth(endpoint):
    command = [str(ours_binary("etcdctl")), f"--endpoints={endpoint}", "auth", "enable"]
    subprocess.run(command, check=True, env=clean_environment(), capture_output=True)


def test_users_and_roles_are_made_and_used(tmp_path, browser):
    with start_etcd(tmp_path, binary=ours_binary("etcd"), flags=["--bcrypt-cost=4"]) as etcd:
        with patient_client([etcd.endpoint]) as client:
            fill(client)
        page = browser.open(f"{etcd.client_url}/dashboard/")
        walk.make_accounts(page)
        enable_auth(etcd.endpoint)
        walk.log_in(page, "alice", "wonder")
        walk.search_as_alice(page, tmp_path)

        # An edit outlives the login, but the next user does not get it.
        walk.open_key(page, walk.CONFIG)
        page.click("Edit")
        page.type("textarea", "typed")
        page.run("document.dispatchEvent(new CustomEvent('login-needed'))")
        walk.log_in(page, "alice", "wonder")
        page.wait("document.querySelector('textarea')?.value === 'typed'")
        page.run("document.dispatchEvent(new CustomEvent('login-needed'))")
        walk.log_in(page, "root", "secret")
        page.wait_text('"workers": 4')
        assert "Not saved" not in page.text

        walk.go(page, "access")
        walk.change_access(page, "root", "Password", "Change", "new", "new")
        walk.remove_accounts(page)
        assert not page.problems


def test_users_and_roles_of_the_real_etcd(tmp_path, browser):
    with start_etcd(tmp_path, binary=reference_binary("etcd")) as etcd:
        with patient_client([etcd.endpoint]) as client:
            fill(client)
        with lent(etcd.endpoint) as address:
            walk.make_accounts(browser.open(address))
        enable_auth(etcd.endpoint)
        with lent(etcd.endpoint, "--user=alice:wonder") as address:
            walk.search_as_alice(browser.open(address), tmp_path)
        with lent(etcd.endpoint, "--user=root:secret") as address:
            walk.remove_accounts(browser.open(address))


@pytest.mark.parametrize("whose", ["ours", "real"])
def test_each_action_while_a_member_dies(tmp_path: Path, browser: Browser, whose: str) -> None:
    """Members of ours serve the page themselves; etcd 3.5.1 gets it from etcdctl."""
    binaries = [ours_binary("etcd") if whose == "ours" else reference_binary("etcd")] * 3
    with start_etcd_cluster(tmp_path, 3, binaries=binaries) as cluster:
        if whose == "ours":
            walk_all(f"{cluster.members[0].client_url}/dashboard/", cluster, browser)
            return
        with lent(cluster.endpoints) as address:
            walk_all(address, cluster, browser)


def walk_all(address: str, cluster: RunningCluster, browser: Browser) -> None:
    with patient_client([cluster.members[0].endpoint]) as client:
        fill(client)
        page = browser.open(address)
        page.wait_text("Healthy: tolerates 1 failure")
        walk.look_around(page)
        walk.change_keys(page, client)
        cluster.members[2].kill()
        walk.go(page, "cluster")
        page.wait_text("Degraded: m2 does not answer; tolerates 0 more failures")
        walk.move_folders(page, browser, client)
        walk.follow_changes(page, client)
        cluster.members[2].restart()
        walk.go(page, "cluster")
        page.wait_text("Healthy: tolerates 1 failure")
        walk.end_lease(page, client)
        walk.care(page, browser)
        assert not page.problems


@pytest.mark.parametrize("whose", ["ours", "real"])
def test_roles_decide(tmp_path: Path, browser: Browser, whose: str) -> None:
    """Root sees everything, a user who may read one prefix sees that, and nobody without a login sees anything."""
    with start_etcd(tmp_path, binary=ours_binary("etcd") if whose == "ours" else reference_binary("etcd")) as etcd:
        ctl = [str(ours_binary("etcdctl")), f"--endpoints={etcd.endpoint}"]
        with patient_client([etcd.endpoint]) as client:
            fill(client)
        for words in (
            "user add root:secret",
            "user add alice:wonder",
            "role add app",
            "role grant-permission app --prefix=true read /app/",
            "user grant-role alice app",
            "auth enable",
        ):
            subprocess.run([*ctl, *words.split()], check=True, env=clean_environment(), stdout=subprocess.DEVNULL)
        for user, password in (("alice", "wonder"), ("root", "secret")):
            if whose == "ours":
                page = browser.open(f"{etcd.client_url}/dashboard/")
                page.type("input[name=username]", user)
                page.type("input[name=password]", "wrong")
                page.click("Log in")
                page.wait_text("User or password is wrong.")
                page.type("input[name=password]", password)
                page.click("Log in")
                see_as(user, page)
            else:
                with lent(etcd.endpoint, f"--user={user}:{password}") as address:
                    see_as(user, browser.open(address))
        if whose == "real":
            with lent(etcd.endpoint) as address:
                page = browser.open(address)
                walk.go(page, "keys")
                page.wait_text("Start the dashboard again with a user:")


def see_as(user: str, page: Page) -> None:
    page.wait_text("Healthy: single voter")
    if user != "root":
        page.wait("document.body.classList.contains('not-root')")  # The first view does not wait long for the roles.
    walk.go(page, "keys")
    page.click("/app/")
    page.wait_text("shipping/")
    assert ("/registry/" in page.text) == (user == "root")
    walk.open_key(page, walk.CONFIG)
    page.wait_text("History")
    assert [action in page.text for action in ("Edit", "Delete", "New key")] == [user == "root"] * 3
    if user == "root":
        page.click("Edit")
        page.type("textarea", "new")
        page.click("Save")
        page.wait_text("Saved.")
    walk.open_key(page, "/app/", "folder")
    assert "Export" in page.text and ("Delete all" in page.text) == (user == "root")
    walk.go(page, "live")
    page.wait_text("Waiting for changes")
    assert page.run("document.querySelector('input.mono').value") == ("" if user == "root" else "/app/")
    walk.go(page, "care")
    page.wait_text("Reclaimable")
    actions = ("Download snapshot", "Defragment …", "Compact …", "Remove …", "Add member")
    assert [action in page.text for action in actions] == [user == "root"] * len(actions)
    walk.go(page, "access")
    page.type("input.mono", "/app/x")
    page.wait_text("may read")
    assert not page.problems


def test_a_member_on_h2_is_marked(tmp_path, browser):
    with start_etcd(tmp_path, binary=ours_binary("etcd"), environment={"ETCDKIT_HTTP2": "h2"}) as etcd:
        browser.open(f"{etcd.client_url}/dashboard/").wait_text("slow build (h2)")
