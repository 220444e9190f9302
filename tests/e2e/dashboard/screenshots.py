"""Takes the pictures of the dashboard in docs/dashboard: `make screenshots`. The lines need two minutes.

The pages look as in the reader's browser with the font Inter, if that is installed (Debian: fonts-inter).
On a busy disk, the members are marked as slow: set TMPDIR to a folder in memory.
"""

import math
import random
import tempfile
import threading
import time
from functools import partial
from pathlib import Path
from typing import Final

from etcdkit import Client
from etcdkit.client.rpc.client import RpcClient
from etcdkit.pb import auth_pb2
from etcdkit.pb import rpc_pb2 as rpc
from tests.e2e import dashboard_walk as walk
from tests.support.browser import Browser
from tests.support.dashboard_data import fill, fill_queues
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import find_program, need
from tests.support.ours import ours_binary
from tests.support.reference import REPOSITORY

FOLDER: Final = REPOSITORY / "docs" / "dashboard"
LINES_SECONDS: Final = 100.0
WIDE: Final = (1200, 640)
NARROW: Final = (400, 680)
NAMES: Final = ("orders", "shipping", "payments", "search")


def work(endpoint: str, stop: threading.Event) -> None:
    """Read and write as applications do, now more and now less."""
    with RpcClient([endpoint]) as client:
        while not stop.wait(0.05):
            load = 3 + 2.5 * math.sin(time.monotonic() / 12)
            for _ in range(int(load * random.random()) + 1):
                client.kv.put(b"/metrics/%s" % random.choice(NAMES).encode(), b"%.1f" % (100 * random.random()))
                client.kv.get(b"/app/orders/config")


def add_users(client: RpcClient) -> None:
    from etcdkit.client.rpc import method

    for name, role, prefix in (
        ("root", "root", ""),
        ("alice", "orders", "/app/orders/"),
        ("reports", "reader", "/app/"),
    ):
        client.call(method.USER_ADD, rpc.AuthUserAddRequest(name=name.encode(), password=b"example"))
        client.call(method.ROLE_ADD, rpc.AuthRoleAddRequest(name=role.encode()))
        client.call(method.USER_GRANT_ROLE, rpc.AuthUserGrantRoleRequest(user=name.encode(), role=role.encode()))
        if prefix:
            kind = auth_pb2.Permission.READ if role == "reader" else auth_pb2.Permission.READWRITE
            end = prefix[:-1].encode() + b"0"
            permission = auth_pb2.Permission(permType=kind, key=prefix.encode(), range_end=end)
            grant = rpc.AuthRoleGrantPermissionRequest(name=role.encode(), perm=permission)
            client.call(method.ROLE_GRANT_PERMISSION, grant)


def take_all(browser: Browser, address: str) -> None:
    light = browser.open(address, width=WIDE[0], height=WIDE[1])
    dark = browser.open(address, width=WIDE[0], height=WIDE[1], is_dark=True)
    phone = browser.open(address, width=NARROW[0], height=NARROW[1])
    for page in (light, dark, phone):
        page.run("Object.defineProperty(document, 'hidden', { value: false })")  # only one tab can be in front
    time.sleep(LINES_SECONDS)
    light.screenshot(FOLDER / "cluster.png")
    dark.screenshot(FOLDER / "cluster-dark.png")
    phone.screenshot(FOLDER / "cluster-phone.png")
    # Before the other views, whose reads would be listed.
    walk.go(light, "top")
    light.wait_text("requests a second")
    light.screenshot(FOLDER / "top.png")
    for page, name in ((light, "key"), (phone, "key-phone")):
        walk.open_key(page, walk.CONFIG)
        page.click("History")
        page.wait_text("Version 1")
        page.screenshot(FOLDER / f"{name}.png")
    walk.go(light, "live")
    light.wait("document.querySelectorAll('.changes tbody tr').length > 12")
    light.click("Pause")
    light.screenshot(FOLDER / "live.png")
    walk.go(light, "leases")
    light.wait_text("node-a")
    light.screenshot(FOLDER / "leases.png")
    walk.go(light, "queues")
    light.click("shop/mail")
    light.wait_text("no such address")
    light.wait_text("Schedules")
    light.screenshot(FOLDER / "queue.png")
    walk.go(light, "usage//2")
    light.wait_text("Folder or key")
    light.screenshot(FOLDER / "usage.png")
    walk.go(light, "access")
    light.wait_text("Who may do what?")
    light.run("document.querySelector('select').value = 'alice'")
    light.type("input.mono", "/app/orders/config")
    light.wait_text("may write")
    light.screenshot(FOLDER / "access.png")
    walk.go(light, "care")
    light.wait_text("Members")
    light.run("[...document.querySelectorAll('button')].find(node => node.innerText.startsWith('Remove')).click()")
    light.wait_text("Afterwards")
    light.screenshot(FOLDER / "care.png")


def main() -> None:
    program = need("chromium", partial(find_program, "chromium"))
    FOLDER.mkdir(exist_ok=True)
    stop = threading.Event()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        with start_etcd_cluster(folder, 3, binaries=[ours_binary("etcd")] * 3) as cluster:
            endpoints = [member.endpoint for member in cluster.members]
            with RpcClient([endpoints[0]]) as client:
                fill(client)
                add_users(client)
            with Client(endpoints) as program:
                fill_queues(program)
            workers = [threading.Thread(target=work, args=(endpoint, stop)) for endpoint in endpoints]
            for worker in workers:
                worker.start()
            try:
                with Browser(program, folder) as browser:
                    take_all(browser, f"{cluster.members[0].client_url}/dashboard/")
            finally:
                stop.set()
                for worker in workers:
                    worker.join()
    size = sum(path.stat().st_size for path in FOLDER.glob("*.png"))
    print(f"{FOLDER.relative_to(REPOSITORY)}: {size // 1024} KB")


if __name__ == "__main__":
    main()
