"""One script, two servers: the real etcd first (3.5.1, or `real`), then ours, with the same name, ports and token.

So ids, headers and hashes may be compared as they are. A script gets the running server and returns what it saw.
"""

import json
import time
import urllib.request
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from etcdkit.base.errors import EtcdError
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.support.harness import EtcdProcess, free_port, start_etcd
from tests.support.machine import GO_VERSIONS, go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

NEWER_VERSIONS = GO_VERSIONS[1:]
POLL_SECONDS = 0.05


@dataclass(frozen=True)
class Both[Seen]:
    """What the script saw of each."""

    theirs: Seen
    ours: Seen


class Starter(Protocol):
    """Starts the member of a script; the same data directory each time."""

    def __call__(self, *flags: str, wait: bool = True) -> EtcdProcess: ...


def run_restarting[Seen](
    tmp_path: Path, script: Callable[[Starter], Seen], *, real: Path | None = None, own_flags: Sequence[str] = ()
) -> Both[Seen]:
    """Run `script`, which starts and stops a member as it likes, with each kind. Only ours gets `own_flags`."""
    ports = free_port(), free_port()
    seen: list[Seen] = []
    for name, binary, more in (
        ("real", real or reference_binary("etcd"), ()),
        ("ours", ours_binary("etcd"), own_flags),
    ):
        folder = tmp_path / name
        folder.mkdir()

        def start(
            *flags: str,
            wait: bool = True,
            folder: Path = folder,
            binary: Path = binary,
            more: Sequence[str] = more,
        ) -> EtcdProcess:
            return start_etcd(
                folder, client_port=ports[0], peer_port=ports[1], binary=binary, flags=(*flags, *more), wait=wait
            )

        seen.append(script(start))
    return Both(*seen)


def run_on_both[Seen](
    tmp_path: Path, script: Callable[[EtcdProcess], Seen], *, flags: Sequence[str] = (), real: Path | None = None
) -> Both[Seen]:
    """Run `script` on a new member of each kind."""

    def once(start: Starter) -> Seen:
        with start(*flags) as server:
            return script(server)

    return run_restarting(tmp_path, once, real=real)


def run_on_version[Seen](
    tmp_path: Path, version: str, script: Callable[[EtcdProcess], Seen], *, flags: Sequence[str] = ()
) -> Both[Seen]:
    """Run `script` on Go's etcd of `version`, and on ours that behaves as it. Both have settled their versions."""
    minor = version.rpartition(".")[0]

    def once(start: Starter) -> Seen:
        with start(*flags) as server:
            deadline = time.monotonic() + PATIENCE_SECONDS
            while (versions := _read_version(server)).get("storage") != f"{minor}.0":
                assert time.monotonic() < deadline, versions
                time.sleep(POLL_SECONDS)
            return script(server)

    return run_restarting(tmp_path, once, real=go_etcd(version) / "etcd", own_flags=[f"--behave-as={minor}"])


def _read_version(server: EtcdProcess) -> Any:
    with urllib.request.urlopen(f"{server.client_url}/version", timeout=PATIENCE_SECONDS) as answer:
        return json.load(answer)


class Client:
    """Calls by method name, with messages of `etcdkit.pb`; a failed call gives its status instead of raising."""

    def __init__(self, endpoint: str) -> None:
        self.channel = BlockingChannel(endpoint)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.channel.close()

    def call(self, method: str, request: Any, response_type: Any) -> Any:
        """Return the answer, decoded. Raise EtcdError."""
        answer = self.channel.unary(path_of(method), request.SerializeToString(), timeout=PATIENCE_SECONDS)
        return response_type.FromString(answer)

    def status(self, method: str, message: bytes) -> tuple[int, str]:
        """Return code and text of a call; (0, "") of one that went well."""
        try:
            self.channel.unary(path_of(method), message, timeout=PATIENCE_SECONDS)
        except EtcdError as error:
            return error.code, error.text
        return 0, ""


def path_of(method: str) -> bytes:
    """`KV/Put` is short for `/etcdserverpb.KV/Put`."""
    return method.encode() if method.startswith("/") else b"/etcdserverpb." + method.encode()
