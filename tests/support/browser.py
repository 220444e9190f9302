"""A headless Chromium, driven by its DevTools protocol.

    with Browser(program, folder) as browser:
        page = browser.open("http://127.0.0.1:2379/dashboard/")
        page.click("Keys")                      # the button or link with this text
        page.type("input[type=search]", "a")
        page.wait_text("a/b")
        assert not page.problems                # exceptions, errors of the console, refusals of the security policy

Each page has a profile of its own: no page sees what another one has stored.
"""

import json
import os
import shutil
import subprocess
import time
from base64 import b64decode
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from types import TracebackType
from typing import Any, Final

from websockets.sync.client import ClientConnection, connect

from tests.support.patience import PATIENCE_SECONDS, wait_until

LOOK_SECONDS: Final = 0.03
# Nothing leaves the machine, and nothing disturbs a picture.
FLAGS: Final = (
    "--headless=new",
    "--remote-debugging-port=0",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-quic",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-default-apps",
    "--disable-extensions",
    # Chromium's own toolbar and address bar, which it would render as web pages for each profile.
    "--disable-features=InitialWebUI,PreloadTopChromeWebUI,WebUIReloadButton,WebUIOmniboxPopup,WebUIOmniboxAimPopup",
    "--disable-sync",
    "--hide-scrollbars",
    "--host-resolver-rules=MAP rebound.example 127.0.0.1",
    "--no-first-run",
)
# Finds the visible element to click: the innermost button, link, tab or summary with this text.
_FIND: Final = """(text) => {
  const nodes = [...document.querySelectorAll("dialog[open] button, dialog[open] a")];
  const all = nodes.length ? nodes : [...document.querySelectorAll("button, a, summary, [role=treeitem]")];
  const shown = all.filter((node) => node.offsetParent !== null && !node.disabled && !node.ariaDisabled);
  const named = (node) => node.innerText.trim().replace(/\\s+/g, " ");
  return shown.find((node) => named(node) === text) ?? shown.find((node) => named(node).startsWith(text));
}"""


class Browser:
    """One Chromium process. Invariant: it has ended when the block is left."""

    def __init__(self, program: Path, folder: Path, environment: Mapping[str, str] | None = None) -> None:
        self._profile = folder / "chromium"
        # Chromium refuses to run as root in its sandbox.
        flags = [*FLAGS, "--no-sandbox"] if os.geteuid() == 0 else FLAGS
        with (folder / "chromium.log").open("wb") as log:
            command = [str(program), *flags, f"--user-data-dir={self._profile}", "about:blank"]
            self._process = subprocess.Popen(command, stdout=log, stderr=log, env={**os.environ, **(environment or {})})
        self._resources = ExitStack()
        self._connection: ClientConnection | None = None
        self._next_id = 0
        self.pages: dict[str, Page] = {}
        self.downloads = folder / "downloads"

    def __enter__(self) -> Browser:
        port_file = self._profile / "DevToolsActivePort"
        wait_until(lambda: port_file.exists() and port_file.read_text().count("\n"), "Chromium", needs=self._process)
        port, path = port_file.read_text().split("\n")[:2]
        address = f"ws://127.0.0.1:{port}{path}"
        self._connection = self._resources.enter_context(
            connect(address, max_size=None, proxy=None, ping_interval=None)
        )
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._resources.close()
        self._process.terminate()
        self._process.wait(PATIENCE_SECONDS)

    def open(
        self, url: str, *, width: int = 1400, height: int = 900, is_dark: bool = False, beside: Page | None = None
    ) -> Page:
        """Open a page with a new profile, or as another tab `beside` one."""
        context = beside.context if beside else self.send("Target.createBrowserContext")["browserContextId"]
        saving = {"behavior": "allow", "browserContextId": context, "downloadPath": str(self.downloads)}
        self.send("Browser.setDownloadBehavior", saving)
        target = self.send("Target.createTarget", {"url": "about:blank", "browserContextId": context})["targetId"]
        session = self.send("Target.attachToTarget", {"targetId": target, "flatten": True})["sessionId"]
        page = self.pages[session] = Page(self, session, context)
        for domain in ("Page", "Runtime", "Log"):
            page.send(f"{domain}.enable")
        page.resize(width, height, is_dark=is_dark)
        page.go(url)
        return page

    def clear(self) -> None:
        """Close all pages, and remove their downloads."""
        for context in {page.context for page in self.pages.values()}:
            self.send("Target.disposeBrowserContext", {"browserContextId": context})
        self.pages.clear()
        shutil.rmtree(self.downloads, ignore_errors=True)

    def send(self, method: str, parameters: Mapping[str, Any] | None = None, session: str = "") -> Any:
        """Send one command and return its result. Events that come meanwhile are given to their pages."""
        assert self._connection is not None
        self._next_id += 1
        message: dict[str, Any] = {"id": self._next_id, "method": method, "params": parameters or {}}
        if session:
            message["sessionId"] = session
        self._connection.send(json.dumps(message))
        while True:
            answer = json.loads(self._connection.recv(PATIENCE_SECONDS))
            if answer.get("id") == self._next_id:
                assert "error" not in answer, f"{method}: {answer['error']}"
                return answer["result"]
            page = self.pages.get(answer.get("sessionId", ""))
            if page is not None and "method" in answer:
                page.note(answer["method"], answer["params"])


class Page:
    """One tab."""

    def __init__(self, browser: Browser, session: str, context: str) -> None:
        self.context = context
        self._browser = browser
        self._session = session
        self.problems: list[str] = []

    def send(self, method: str, parameters: Mapping[str, Any] | None = None) -> Any:
        return self._browser.send(method, parameters, self._session)

    def note(self, event: str, parameters: Mapping[str, Any]) -> None:
        """Keep what a tidy page does not cause. That a request was refused or lost is no fault of the page."""
        if event == "Runtime.exceptionThrown":
            details = parameters["exceptionDetails"]
            self.problems.append(details.get("exception", {}).get("description") or details["text"])
        elif event == "Log.entryAdded":
            entry = parameters["entry"]
            if entry["level"] == "error" and entry["source"] != "network":
                self.problems.append(entry["text"])

    def resize(self, width: int, height: int, *, is_dark: bool = False) -> None:
        size = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.send("Emulation.setDeviceMetricsOverride", size)
        theme = {"name": "prefers-color-scheme", "value": "dark" if is_dark else "light"}
        self.send("Emulation.setEmulatedMedia", {"features": [theme]})

    def go(self, url: str) -> None:
        self.send("Page.navigate", {"url": url})
        self.wait("document.readyState === 'complete'")

    @contextmanager
    def hidden(self) -> Iterator[None]:
        """Put another tab in front of this one."""
        other = self._browser.send("Target.createTarget", {"url": "about:blank", "browserContextId": self.context})
        self.wait("document.hidden")
        yield
        self._browser.send("Target.closeTarget", other)
        self.send("Page.bringToFront")
        self.wait("!document.hidden")

    def run(self, script: str) -> Any:
        """Return the value of an expression."""
        parameters = {"expression": script, "returnByValue": True, "awaitPromise": True, "userGesture": True}
        answer = self.send("Runtime.evaluate", parameters)
        assert "exceptionDetails" not in answer, f"{script}: {answer['exceptionDetails']}"
        return answer["result"].get("value")

    def wait(self, condition: str) -> None:
        """Wait until an expression is true."""
        until = time.monotonic() + PATIENCE_SECONDS
        while not self.run(f"!!({condition})"):
            assert time.monotonic() < until, f"never true: {condition}\n{self.text}\n{self.problems}"
            time.sleep(LOOK_SECONDS)

    @property
    def text(self) -> str:
        """The text that is visible."""
        return str(self.run("document.body.innerText"))

    def wait_text(self, text: str) -> None:
        self.wait(f"document.body.innerText.includes({json.dumps(text)})")

    def wait_any(self, *texts: str) -> int:
        """Wait until one of the texts is visible; return which."""
        found = f"{json.dumps(texts)}.findIndex(text => document.body.innerText.includes(text))"
        self.wait(f"{found} >= 0")
        return int(self.run(found))

    def click(self, text: str) -> None:
        """Click what has this text, or begins with it, as soon as it is there."""
        found = f"({_FIND})({json.dumps(text)})"
        self.wait(found)
        self.run(f"{found}.click()")

    def type(self, selector: str, text: str) -> None:
        """Replace the text of a field, as a user would."""
        self.wait(f"document.querySelector({json.dumps(selector)})")
        self.run(f"(node => {{ node.focus(); node.select?.(); }})(document.querySelector({json.dumps(selector)}))")
        self.send("Input.insertText", {"text": text})
        self.run("document.activeElement.dispatchEvent(new Event('change', { bubbles: true }))")

    def press(self, letter: str, *, with_control: bool = False) -> None:
        """Press a letter's key where the focus is."""
        key = {"key": letter, "modifiers": 2} if with_control else {"key": letter, "text": letter}
        self.send("Input.dispatchKeyEvent", {"type": "keyDown", **key})
        self.send("Input.dispatchKeyEvent", {"type": "keyUp", "key": letter})

    def choose_file(self, selector: str, path: Path) -> None:
        """Choose a file in a file field."""
        found = self.send("Runtime.evaluate", {"expression": f"document.querySelector({json.dumps(selector)})"})
        self.send("DOM.setFileInputFiles", {"files": [str(path)], "objectId": found["result"]["objectId"]})

    def screenshot(self, path: Path) -> None:
        path.write_bytes(b64decode(self.send("Page.captureScreenshot", {"format": "png"})["data"]))
