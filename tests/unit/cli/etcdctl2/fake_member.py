"""A member that answers as a test has prepared, and a run of API 2's etcdctl against it, both in this process."""

import io
import json
import socket
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from math import inf
from typing import NamedTuple

from etcdkit.cli.etcdctl2.client import ClientV2
from etcdkit.cli.etcdctl2.main import run
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.admin.plain_http import no_tls


def answer(record: object, status: int = 200, **headers: str) -> bytes:
    """Return an HTTP answer: JSON, or the very bytes."""
    body = record if isinstance(record, bytes) else json.dumps(record).encode()
    lines = [f"HTTP/1.1 {status} X", f"Content-Length: {len(body)}"]
    lines += [f"{name.replace('_', '-')}: {value}" for name, value in headers.items()]
    return "\r\n".join([*lines, "", ""]).encode() + body


class FakeMember:
    """Gives the prepared answers in their order, one per connection; an empty one hangs up."""

    def __init__(self, answers: Sequence[bytes], port: int) -> None:
        self._answers = list(answers)
        self._listener = socket.create_server(("127.0.0.1", port))
        self.requests: list[str] = []  # first line and body of each: "GET /v2/keys/x" or "PUT /v2/keys/x value=1"
        self.heads: list[str] = []
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        self._thread = threading.Thread(target=self._serve)
        self._thread.start()

    def close(self) -> None:
        """Check that all answers were wanted."""
        if self._thread.is_alive():
            socket.create_connection(self._listener.getsockname()).close()
        self._thread.join()
        self._listener.close()
        assert self._answers == []

    def _serve(self) -> None:
        while self._answers:
            connection, _ = self._listener.accept()
            with connection, connection.makefile("rb") as stream:
                connection.settimeout(PATIENCE_SECONDS)
                head = b"".join(iter(stream.readline, b"\r\n")) if stream.peek(1) else b""
                if not head:
                    return
                sizes = [line.split()[1] for line in head.splitlines() if line.lower().startswith(b"content-length")]
                body = stream.read(int(sizes[0])) if sizes else b""
                self.heads.append(head.decode())
                line = head.decode().partition(" HTTP/1.1")[0]
                self.requests.append(f"{line} {body.decode()}" if body else line)
                connection.sendall(self._answers.pop(0))


@contextmanager
def member_with(*answers: bytes, port: int = 0) -> Iterator[FakeMember]:
    member = FakeMember(answers, port)
    try:
        yield member
    finally:
        member.close()


class Outcome(NamedTuple):
    code: int
    out: str = ""
    err: str = ""


def etcdctl2(
    url: str, *words: str, stdin: str = "", sync: bool = False, environment: Mapping[str, str] = {}
) -> Outcome:
    """Run one command line against the member at `url`, without asking for the cluster's members before."""
    streams = sys.stdin, sys.stdout, sys.stderr
    out, err = io.BytesIO(), io.BytesIO()
    sys.stdin = io.TextIOWrapper(io.BytesIO(stdin.encode()))
    sys.stdout, sys.stderr = io.TextIOWrapper(out), io.TextIOWrapper(err)
    limits = [f"--timeout={PATIENCE_SECONDS}s", f"--total-timeout={PATIENCE_SECONDS}s"]
    try:
        code = run([*([] if sync else ["--no-sync"]), *limits, f"--endpoints={url}", *words], environment)
        return Outcome(code, out.getvalue().decode(), err.getvalue().decode())
    finally:
        sys.stdin, sys.stdout, sys.stderr = streams


def client(*endpoints: str, credentials: tuple[str, str] | None = None) -> ClientV2:
    return ClientV2(endpoints, credentials=credentials, request_seconds=0, dial_seconds=inf, tls=no_tls)  # type: ignore[arg-type]
