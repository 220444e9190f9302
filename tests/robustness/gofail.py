"""Serves the part of gofail's protocol that upstream's robustness suite uses.

    GET /          lists the failpoints, one `name=action` on each line
    PUT /name      activates one: the body is `panic` or `sleep("1s")`
    DELETE /name   deactivates it

Each strike is also recorded in a file, because the suite takes any exit for a panic, and does not check a sleep at all.
"""

import os
import re
import socketserver
import threading
import time
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler

PANIC = "panic"
SLEEP = re.compile(r'sleep\("([\d.]+)s"\)')
EXIT_PANIC = 2  # as in Go
# The suite deactivates a sleep after a second. On a busy machine, the member may not have reached the place by then.
FIRST_STRIKE_SECONDS = 20


class Failpoints:
    def __init__(self, names, strikes_path):
        self.names = names
        self.actions = {}
        # Held during a request, so that a panic does not cut off the response that has activated it.
        self.request_lock = threading.Lock()
        self._has_struck = {name: threading.Event() for name in names}
        self._strikes_path = strikes_path

    def activate(self, name, action):
        if name not in self.names or not (action == PANIC or SLEEP.fullmatch(action)):
            raise ValueError(f"unknown failpoint or action: {name}={action}")
        self._has_struck[name].clear()
        self.actions[name] = action

    def deactivate(self, name):
        if name not in self.actions:
            raise ValueError(f"{name} is not active")
        self._has_struck[name].wait(FIRST_STRIKE_SECONDS)
        del self.actions[name]

    def is_active(self, name):
        return name in self.actions

    def strike(self, name):
        """End the process without any clean-up, or block the calling thread."""
        with self.request_lock:
            action = self.actions.get(name)
        if action is None:
            return
        with open(self._strikes_path, "a") as strikes:
            print(f"{name}={action}", file=strikes)
        if action == PANIC:
            os._exit(EXIT_PANIC)
        self._has_struck[name].set()
        time.sleep(float(SLEEP.fullmatch(action)[1]))


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        failpoints = self.server.failpoints
        self._respond(
            HTTPStatus.OK, "".join(f"{name}={failpoints.actions.get(name, '')}\n" for name in failpoints.names)
        )

    def do_PUT(self):
        action = self.rfile.read(int(self.headers["Content-Length"])).decode()
        with self.server.failpoints.request_lock:
            self._change(self.server.failpoints.activate, action)

    def do_DELETE(self):
        self._change(self.server.failpoints.deactivate)

    def log_message(self, format, *args):
        """The member's log stays its own."""

    def _change(self, change, *arguments):
        try:
            change(self.path.removeprefix("/"), *arguments)
        except ValueError as error:
            self._respond(HTTPStatus.BAD_REQUEST, str(error))
        else:
            self._respond(HTTPStatus.NO_CONTENT, "")

    def _respond(self, status, text):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(text.encode())


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True

    def __init__(self, address, failpoints):
        host, port = address.rsplit(":", 1)
        super().__init__((host, int(port)), Handler)
        self.failpoints = failpoints
