"""The interface of a release, as lines of text. interface.txt has those of all releases.

    python -m tests.released.interface PACKAGE BIN

adds a release to that file. BIN is the folder with its `python` and `etcd`. Lines are never taken out.
"""

from __future__ import annotations

import ast
import http.client
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from types import SimpleNamespace

from etcdkit.api.gateway.paths import RPCS
from etcdkit.base.errors import UNIMPLEMENTED, EtcdError
from etcdkit.client.rpc import RpcClient
from etcdkit.client.rpc.method import Method
from etcdkit.pb import health_pb2, rpc_pb2, v3election_pb2, v3lock_pb2
from tests.harness import free_port, start_etcd
from tests.patience import PATIENCE_SECONDS

LIST = Path(__file__).with_name("interface.txt")
# Beside those of gRPC and its gateway.
HTTP_ROUTES = {
    "client": """
        /version /health /metrics /livez /readyz /livez/serializable_read /readyz/serializable_read
        /readyz/linearizable_read /readyz/data_corruption /readyz/non_learner /debug/vars /debug/pprof/
        /debug/pprof/cmdline /debug/pprof/goroutine /debug/pprof/profile?seconds=1 /v3beta/kv/range
        /v2/keys /v2/members /v2/machines /v2/stats/self /v2/stats/store /v2/stats/leader /v2/auth/enable
        /v2/auth/users /v2/auth/roles /dashboard/
    """,
    "peer": """
        /version /members /members/hashkv /members/promote/1 /leases /leases/internal /downgrade/enabled /raft
        /raft/probing /raft/snapshot
    """,
    "metrics": "/metrics /health /livez /readyz",
}
# No method can parse it, so none does anything.
BROKEN_MESSAGE = SimpleNamespace(SerializeToString=lambda: b"\xff")


def describe(package: str, python: Path | str) -> list[str]:
    """Return the lines for names, signatures and flags."""
    command = [python, "-W", "ignore::DeprecationWarning", Path(__file__).with_name("describe.py"), package]
    return subprocess.check_output(command, text=True).splitlines()


def possible_routes() -> Iterator[str]:
    for port, paths in HTTP_ROUTES.items():
        yield from (f"route {port} {path}" for path in paths.split())
    yield from (f"route client {path}" for path in RPCS)
    for module in (health_pb2, rpc_pb2, v3election_pb2, v3lock_pb2):
        for service in module.DESCRIPTOR.services_by_name.values():
            name = service.full_name.removeprefix("etcdkit.")  # our messages have a package of their own
            yield from (f"route grpc /{name}/{method.name}" for method in service.methods)


def served_routes(etcd: Path, folder: Path, lines: Iterable[str]) -> list[str]:
    """Start a member; return those of the routes that it knows."""
    metrics = f"127.0.0.1:{free_port()}"
    flags = ["--enable-pprof", f"--listen-metrics-urls=http://{metrics}"]
    with start_etcd(folder, binary=etcd, flags=flags) as member, RpcClient([member.endpoint]) as client:
        addresses = {"client": member.endpoint, "peer": member.peer_url.removeprefix("http://"), "metrics": metrics}

        def is_served(port: str, path: str) -> bool:
            return knows_method(client, path) if port == "grpc" else knows_path(addresses[port], path)

        return [line for line in lines if is_served(*line.split()[1:])]


def knows_path(address: str, path: str) -> bool:
    connection = http.client.HTTPConnection(address, timeout=PATIENCE_SECONDS)
    try:
        connection.request("GET", path)
        return connection.getresponse().status != 404
    finally:
        connection.close()


def knows_method(client: RpcClient, path: str) -> bool:
    try:
        client.call(Method(path.encode(), rpc_pb2.StatusRequest, repeatable=False), BROKEN_MESSAGE, PATIENCE_SECONDS)
    except EtcdError as error:
        return error.code != UNIMPLEMENTED
    return True


def find_broken(released: Iterable[str], current: Iterable[str]) -> list[str]:
    """Return the released lines that are gone, or whose signature is narrower now."""
    signatures = dict(map(_split, current))
    return [
        line if name not in signatures else f"{line} is now {signatures[name]}"
        for line in released
        for name, signature in [_split(line)]
        if name not in signatures or not takes_all_calls(signature, signatures[name])
    ]


def _split(line: str) -> tuple[str, str]:
    if not line.startswith("python "):
        return line, ""
    name, _, signature = line.removeprefix("python ").partition(" ")
    return name, signature


def takes_all_calls(old: str, new: str) -> bool:
    """Return whether each call that fits the signature `old` means the same with `new`."""
    if old == new or not old:
        return True
    if old.partition("(")[0] != new.partition("(")[0]:  # def or async
        return False
    was, now = _parse(old), _parse(new)
    return (
        now.positional[: len(was.positional)] == was.positional
        and was.keywords <= now.keywords
        and now.required <= was.required
        and was.stars <= now.stars
    )


def _parse(signature: str) -> SimpleNamespace:
    arguments = ast.parse(f"def f({signature.partition('(')[2]}: pass").body[0].args
    positional = [each.arg for each in arguments.posonlyargs + arguments.args]
    by_name_only = dict(zip([each.arg for each in arguments.kwonlyargs], arguments.kw_defaults, strict=True))
    required = positional[: len(positional) - len(arguments.defaults)]
    return SimpleNamespace(
        positional=positional,
        keywords={*[each.arg for each in arguments.args], *by_name_only},
        required={*required, *[name for name, default in by_name_only.items() if default is None]},
        stars={star for star, given in (("*", arguments.vararg), ("**", arguments.kwarg)) if given},
    )


def add_release(package: str, programs: Path) -> None:
    with tempfile.TemporaryDirectory() as folder:
        routes = served_routes(programs / "etcd", Path(folder), possible_routes())
    lines = {*LIST.read_text().splitlines(), *describe(package, programs / "python"), *routes}
    LIST.write_text("".join(f"{line}\n" for line in sorted(lines)))


if __name__ == "__main__":
    add_release(sys.argv[1], Path(sys.argv[2]).absolute())
