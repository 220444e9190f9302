"""A walk through the dashboard, as an operator does it. The same for members of ours and of Go's."""

import asyncio
import json
import time
from base64 import b64encode
from pathlib import Path
from urllib.parse import quote

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.request import put_request
from tests.support.browser import Browser, Page
from tests.support.dashboard_data import SCRIPT
from tests.support.etcdctl import PATIENT_COMMAND, PATIENT_DIAL, ctl
from tests.support.patience import PATIENCE_SECONDS, wait_until

CONFIG = "/app/orders/config"


def put_patiently(cluster, member, key, value):
    """Write at a member, also during an election; return the revision."""
    with cluster.client(member, timeout=3) as client:
        return wait_until(lambda: client.kv.put(key, value), "a put", ignoring=EtcdError).header.revision


def put_many(client, keys, value=b"", lease=0):
    keys = list(keys)
    for start in range(0, len(keys), 100):
        client.kv.txn(success=[put_request(key, value, lease=lease) for key in keys[start : start + 100]])


def make_revisions(endpoint, count):
    """Write one key so many times."""

    async def write():
        async with AsyncRpcClient([endpoint], command_timeout=PATIENCE_SECONDS) as client:
            for start in range(0, count, 250):
                await asyncio.gather(*(client.kv.put(b"busy", b"") for _ in range(min(250, count - start))))

    asyncio.run(write())


def go(page: Page, view: str) -> None:
    """Open a view by its address, as a link does."""
    page.run(f"location.hash = {json.dumps('#/' + view)}")


def open_key(page: Page, key: str, kind: str = "key") -> None:
    go(page, f"keys/{kind}/{quote(b64encode(key.encode()).decode(), safe='')}")
    page.wait(f"document.querySelector('.path')?.textContent === {json.dumps(key)}")


def look_around(page: Page) -> None:
    """Open each view once; a value with a script stays text."""
    page.wait_text("Disk sync, p99")
    page.click("Keys")
    page.click("/app/")
    page.click("orders/")
    page.click("note")
    page.wait_text(SCRIPT)
    page.click("Live")
    page.wait_text("Waiting for changes")
    page.click("Leases")
    page.wait_text("node-a")
    page.wait_text("/services/web/10.0.0.1")
    page.click("Usage")
    page.click("Measure")
    page.click("/app/")
    page.wait_text("/app/orders/")
    page.click("Top")
    page.wait_any("requests a second", "No requests.", "does not count its load")
    page.click("Access")
    page.wait_text("Authentication is off.")
    page.click("Maintenance")
    page.wait_text("Reclaimable")
    assert page.run("document.title") == "Maintenance · etcd", "the value has run"


def call(page: Page, module: str, function: str, *arguments: object) -> object:
    """Return what a function of the page returns."""
    given = ", ".join(json.dumps(argument) for argument in arguments)
    return page.run(f"import('/dashboard/{module}.js').then(module => module.{function}({given}))")


def try_functions(page: Page) -> None:
    """Those of the page's functions that have more cases than a walk meets."""
    assert call(page, "diff", "merge", "a\nb\nc", "A\nb\nc", "a\nb\nC") == {"text": "A\nb\nC", "conflicts": 0}
    assert call(page, "diff", "merge", "a", "b", "b") == {"text": "b", "conflicts": 0}
    marked = "<<<<<<< yours\nx\n=======\ny\n>>>>>>> theirs\nb"
    assert call(page, "diff", "merge", "a\nb", "x\nb", "y\nb") == {"text": marked, "conflicts": 1}
    binary = b64encode(b"a\0\\\xff").decode()
    assert call(page, "text", "showKey", binary) == "a\\x00\\x5c\\xff"
    assert call(page, "text", "readKey", "a\\x00\\x5c\\xff") == binary
    assert call(page, "text", "showSize", 1500) == "1.5 kB" and call(page, "text", "showSeconds", 3700) == "1 h 1 min"


def change_keys(page: Page, client: RpcClient) -> None:
    """Save against somebody else's change, bring an old version back, search, delete."""
    open_key(page, CONFIG)
    page.wait_text('"workers": 4')
    page.click("Edit")
    text = client.kv.get(CONFIG.encode()).kvs[0].value.decode()
    client.kv.put(CONFIG.encode(), text.replace('"refunds": false', '"refunds": true').encode())
    page.type("textarea", text.replace("orders-db", "orders-db-2"))
    page.click("Save")
    page.wait_text("Your changes fit together.")
    page.click("Save")
    page.wait_text("Saved.")
    merged = client.kv.get(CONFIG.encode()).kvs[0].value.decode()
    assert "orders-db-2" in merged and '"refunds": true' in merged

    page.click("History")
    page.click("Version 3")
    page.click("Restore")
    page.wait_text("Version 3 is the value again.")
    assert client.kv.get(CONFIG.encode()).kvs[0].value.decode() == text

    page.type("input[type=search]", "RATE")
    page.click("/app/shipping/rate-limit")
    page.wait_text("250")
    page.click("Delete …")
    page.click("Delete")
    page.wait_text("This key does not exist (any more).")
    page.type("input[type=search]", "")


def move_folders(page: Page, browser: Browser, client: RpcClient) -> None:
    """Export a folder, delete it, import it again."""
    open_key(page, "/registry/", "folder")
    page.wait_text("6 keys begin with this.")
    page.click("Export")
    saved = wait_file(browser.downloads, "registry.jsonl")
    page.click("Delete all")
    page.type("dialog input", "5")
    page.click("Delete")
    page.wait_text("Please type the number 6.")
    page.type("dialog input", "6")
    page.click("Delete")
    page.wait_text("6 keys deleted.")
    page.click("Import")
    page.choose_file("dialog input[type=file]", saved)
    page.click("Import")
    page.wait_text("6 keys written")
    assert client.kv.get(b"/registry/", prefix=True, count_only=True).count == 6


def follow_changes(page: Page, client: RpcClient) -> None:
    go(page, "live/L2xpdmUv")  # /live/
    page.wait_text("Waiting for changes")
    client.kv.put(b"/live/1", b"seen")
    page.wait_text("seen")
    page.click("Pause")
    client.kv.put(b"/live/2", b"held back")
    page.wait_text("Paused. 1 new change.")
    assert "held back" not in page.text
    page.click("Continue")
    page.wait_text("held back")


def end_lease(page: Page, client: RpcClient) -> None:
    """End the lease of who holds the lock: the next one has it then."""
    go(page, "leases")
    page.wait_text("node-a")
    holder = page.run("document.querySelector('.lock .link').textContent")
    pairs = client.kv.get(b"/locks/", prefix=True).kvs
    go(page, next(f"leases/{pair.lease:x}" for pair in pairs if pair.value.decode() == holder))
    page.wait_text("1 key.")
    page.click("End")
    page.click("End lease")
    page.wait_text("This lease has ended.")
    go(page, "leases")
    page.wait_text("held by node-b")


def care(page: Page, browser: Browser) -> None:
    """Download a snapshot, compact, defragment, move the leader; add a learner, and remove it."""
    go(page, "care")
    page.click("Download snapshot")
    page.wait_text(".db: ")
    assert wait_file(browser.downloads, "etcd-*.db").stat().st_size % 512 == 32
    page.click("Compact")
    page.type("dialog input", "5")
    page.click("Compact")
    page.wait_text("The history is compacted.")
    page.click("Defragment")
    page.click("Defragment")
    page.wait_text("is defragmented.")
    page.click("Make leader")
    page.click("Make leader")
    page.wait_text(" leads.")
    page.click("Add member")
    page.type("dialog label:nth-of-type(1) input", "m9")
    page.type("dialog label:nth-of-type(2) input", "http://127.0.0.1:9")
    page.click("Add")
    while page.wait_any("--initial-cluster-state=existing", "Please try again.") == 1:
        page.click("Add")  # Go's etcd wants a member that was down to be back for some seconds
    page.click("Done")
    page.wait_text("learner")
    page.wait("document.querySelectorAll('section:last-child tbody tr').length === 4")
    row = "[...document.querySelectorAll('tr')].find(row => row.innerText.includes('learner'))"
    page.run(f"{row}.querySelector('.danger').click()")
    page.wait_text("It does not vote, so the quorum stays as it is.")
    page.click("Remove")
    page.wait("document.querySelectorAll('section:last-child tbody tr').length === 3")


def run_commands(endpoint: str, *commands: str) -> None:
    """Run commands of etcdctl; spaces separate their words."""
    for words in commands:
        done = ctl(endpoint, PATIENT_DIAL, PATIENT_COMMAND, *words.split())
        assert done.returncode == 0, done.stderr


def log_in(page: Page, user: str, password: str) -> None:
    page.type("input[name=username]", user)
    page.type("input[name=password]", password)
    page.click("Log in")
    page.wait_text("Log out")


def submit(page: Page, label: str, *texts: str) -> None:
    """Fill the visible fields of the open dialog in order, and send it."""
    page.wait("document.querySelector('dialog[open]')")
    nodes = "[...document.querySelectorAll('dialog .field:not([hidden]) :is(input, select)')]"
    for at, text in enumerate(texts):
        page.run(f"{nodes}[{at}].value = {json.dumps(text)}; {nodes}[{at}].dispatchEvent(new Event('change'))")
    page.click(label)


def change_access(page: Page, row: str, action: str, label: str, *texts: str) -> None:
    """Press a button in the row of a user or role (without a row: anywhere), and complete its dialog."""
    rows = f"[...document.querySelectorAll('tr')].find(row => row.cells[0].innerText === {json.dumps(row)})"
    buttons = f"[...({rows if row else 'document'}?.querySelectorAll('button') ?? [])]"
    found = f"{buttons}.find(node => node.innerText.startsWith({json.dumps(action)}))"
    page.wait(found)
    page.run(f"window.pressed = {found}; pressed.click()")
    submit(page, label, *texts)
    page.wait("!pressed.isConnected")  # the tables were drawn again


def make_accounts(page: Page) -> None:
    """Create root, and alice, who may read /app/orders/ and write /app/orders/config."""
    go(page, "access")
    page.click("New user")
    submit(page, "Create", "root", "secret", "secrte")
    page.wait_text("The two passwords differ.")
    page.click("Cancel")
    change_access(page, "", "New user", "Create", "root", "secret", "secret")
    change_access(page, "root", "Grant role", "Grant", "root")
    change_access(page, "", "New user", "Create", "alice", "wonder", "wonder")
    change_access(page, "", "New role", "Create", "app")
    change_access(page, "app", "Grant permission", "Grant", "read", "prefix", "/app/orders/")
    change_access(page, "app", "Grant permission", "Grant", "write", "key", CONFIG)
    change_access(page, "alice", "Grant role", "Grant", "app")
    page.wait_text("read keys that begin with /app/orders/")


def remove_accounts(page: Page) -> None:
    """As root, take back what `make_accounts` gave alice."""
    go(page, "access")
    change_access(page, "app", "×", "Revoke")
    assert "keys that begin with" not in page.text and f"write the key {CONFIG}" in page.text
    change_access(page, "alice", "×", "Revoke")
    page.wait_text("none")
    change_access(page, "app", "Delete", "Delete")
    change_access(page, "alice", "Delete", "Delete")
    assert "app" not in page.text and "alice" not in page.text


def search_as_alice(page: Page, folder: Path) -> None:
    """She finds only her keys, imports none if one is not hers, and is offered no change of users."""
    open_key(page, "/app/", "folder")
    page.type("input[type=search]", "config")
    page.wait_text(CONFIG)
    page.wait_text("1 key")
    assert "shipping" not in page.text
    lines = [json.dumps({"key": b64encode(key).decode(), "value": ""}) for key in (CONFIG.encode(), b"/other")]
    (folder / "alice.jsonl").write_text("\n".join(lines))
    page.click("Import")
    page.choose_file("dialog input[type=file]", folder / "alice.jsonl")
    page.click("Import")
    page.wait_text("Line 2, key /other: Your roles do not allow this (permission denied). Nothing was written.")
    page.click("Cancel")
    go(page, "access")
    page.wait_text("You see your own roles.")
    assert page.run("document.querySelectorAll('main button').length") == 0


def wait_file(folder: Path, pattern: str) -> Path:
    """Return the path when the browser has saved the file."""
    until = time.monotonic() + PATIENCE_SECONDS
    while not (path := next(folder.glob(pattern), None)) or any(folder.glob(f"{pattern}.crdownload")):
        assert time.monotonic() < until, f"{pattern} was not saved"
        time.sleep(0.05)
    return path
