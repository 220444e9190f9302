"""Prints the public names, signatures and flags of a package, one a line: `python describe.py etcdkit`.

It imports nothing from the tests, so that the Python of an earlier release can run it.
"""

from __future__ import annotations

import inspect
import re
import runpy
import subprocess
import sys
from collections.abc import Iterator
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

DECLARED = runpy.run_path(str(Path(__file__).resolve().parents[2] / "tools" / "public_api.py"))["read_public"]()
MESSAGES = DECLARED.pop("etcdkit.pb")
PUBLIC = {
    "etcdkit": DECLARED,
    "etcdpy": {
        "etcdpy.client": ["__all__"],
        "etcdpy.client.request": DECLARED["etcdkit.client.rpc.request"],
        "etcdpy.base.errors": [],
        "etcdpy.base.log": ["silent_logger", "build_logger", "close_logger", "logger_to"],
        "etcdpy.embed.etcd": ["Etcd", "serve"],
        "etcdpy.embed.config": ["Config"],
    },
}
SERVICES = ("kv", "lease", "cluster", "maintenance", "auth")
# Classes that users get from public ones, without importing them.
RETURNED = {
    "etcdkit.client.rpc.RpcClient.watch()": "etcdkit.client.rpc.watch:Watcher",
    "etcdkit.client.rpc.AsyncRpcClient.watch()": "etcdkit.client.rpc.aio_watch:AsyncWatcher",
    "etcdkit.testing.EtcdCluster.members[]": "etcdkit.testing.cluster:ClusterMember",
    "etcdkit.testing.EtcdServer.member": "etcdkit.testing.member:EtcdMember",
}
# Not public: the ways into the inside of a member, and what it computes from its settings for itself.
INSIDE = re.compile(r".*\.Etcd\.(node|server)|.*\.Config\.\w+ property")


def describe_python(package: str) -> Iterator[str]:
    for module_name, listed in PUBLIC[package].items():
        module = import_module(module_name)
        # An earlier release lacks some of them.
        for name in [name for name in expand(module, listed) if hasattr(module, name)]:
            value, path = getattr(module, name), f"{module.__name__}.{name}"
            yield from describe_value(path, value)
            if ".client" in module_name and name.endswith("Client"):
                client = value(["127.0.0.1:1"])  # it dials only for a call
                for service in SERVICES:
                    yield from describe_members(f"{path}.{service}", type(getattr(client, service)))
    for path, place in RETURNED.items() if package == "etcdkit" else ():
        module_name, _, name = place.partition(":")
        yield from describe_members(path, getattr(import_module(module_name), name))
    for name in MESSAGES:
        module = import_module(f"{package}.pb.{name}")
        for message in module.DESCRIPTOR.message_types_by_name.values():
            fields = "".join(f", {field.name}=..." for field in message.fields)
            yield f"python {package}.pb.{name}.{message.name} def({'*' + fields if fields else ''})"


def expand(module: object, listed: list[str]) -> list[str]:
    if "__all__" not in listed:
        return listed or errors_in(module)
    offered = getattr(module, "__all__", None) or module._MODULES  # etcdkit.admin up to 0.5
    return [*offered, *[name for name in listed if name != "__all__"]]


def errors_in(module: object) -> list[str]:
    return [name for name, value in vars(module).items() if inspect.isclass(value) and issubclass(value, Exception)]


def describe_value(path: str, value: object) -> Iterator[str]:
    if not inspect.isclass(value):
        yield f"python {path} {signature_of(value) if inspect.isfunction(value) else ''}"
        return
    is_error = issubclass(value, Exception)
    inherits = is_error and "__init__" not in vars(value)
    yield f"python {path} {'' if inherits else signature_of(value)}"
    if is_error:  # what an `except` catches
        yield from (f"python {path}:{base.__name__}" for base in value.__mro__[1:-3])
    if not inherits:
        yield from describe_members(path, value)


def describe_members(path: str, kind: type) -> Iterator[str]:
    ours = [each for each in kind.__mro__ if each.__module__.startswith(tuple(PUBLIC))]
    for name in {name for each in ours for name in attributes_of(each)}:
        is_protocol = re.fullmatch(r"__(a?(enter|exit|iter|next)|len|getitem|contains|bool)__", name)
        value = inspect.getattr_static(kind, name, None)
        is_inside = INSIDE.fullmatch(f"{path}.{name}") or INSIDE.fullmatch(f"{path}.{name} {type(value).__name__}")
        if is_protocol:
            yield f"python {path}.{name}"
        elif not name.startswith("_") and not is_inside:
            function = getattr(value, "__func__", value)
            yield f"python {path}.{name} {signature_of(function) if inspect.isfunction(function) else ''}"


def attributes_of(kind: type) -> list[str]:
    """Return the names in the class, and those that its constructor sets."""
    constructor = vars(kind).get("__init__")
    is_written = inspect.isfunction(constructor) and constructor.__code__.co_filename.endswith(".py")
    assigned = re.findall(r"self\.(\w+)(?::[^=\n]+)? = ", inspect.getsource(constructor)) if is_written else []
    return [*vars(kind), *inspect.get_annotations(kind), *assigned]


def signature_of(function: object) -> str:
    """Return `def(a, b=...)`: without types, and without the values of defaults."""
    parameters = [
        each.replace(annotation=each.empty, default=each.empty if each.default is each.empty else ...)
        for each in inspect.signature(function).parameters.values()
    ]
    word = "async" if inspect.iscoroutinefunction(function) else "def"
    return word + str(inspect.Signature(parameters)).replace("=Ellipsis", "=...")


def describe_flags(package: str) -> Iterator[str]:
    is_first = package == "etcdpy"  # it had no v2 API, no proxies and no dashboard
    for flag in import_module(f"{package}.embed.{'' if is_first else 'settings.'}flag_table").FLAGS:
        if flag.support in ("works", "harmless"):
            yield f"flag etcd --{flag.name}{'' if flag.kind == 'bool' else '='}"
            yield from (f"flag etcd --{flag.name}={choice}" for choice in flag.choices)
            if flag.key != "-":
                yield f"config-key {flag.key or flag.name}"
    for program in ("etcdctl", "etcdutl"):
        table = import_module(f"{package}.cli.{program}.table")
        yield from describe_command(program, table.flags_of([table.ROOT]), table.ROOT.children)
    if is_first:
        return
    table = import_module("etcdkit.cli.etcdctl2.table")
    yield from describe_command("etcdctl(API 2)", table.GLOBAL_FLAGS, table.COMMANDS)
    table = import_module("etcdkit.cli.etcd.proxy_table")
    yield from describe_command("etcd gateway start", table.GATEWAY_FLAGS, ())
    yield from describe_command("etcd grpc-proxy start", table.GRPC_PROXY_FLAGS, ())
    table = import_module("etcdkit.api.dashboard.operations")
    yield from (f"dashboard {name}" for name in (*table.READS, *table.CHANGES, *table.STREAMS))
    if find_spec("etcdkit.testing.demo"):  # since 1.1.0
        yield from describe_demo()


def describe_demo() -> Iterator[str]:
    """It has no table of flags, so they are read from its help."""
    command = [Path(sys.executable).with_name("etcd"), "demo", "--help"]
    text = subprocess.check_output(command, text=True)
    yield "command etcd demo"
    for name, value in re.findall(r"(--[\w-]+)( [A-Z]\b)?", text):
        yield f"flag etcd demo {name}{'=' if value else ''}"


def describe_command(words: str, flags, children) -> Iterator[str]:
    yield f"command {words}"
    for flag in flags:
        for name in [f"--{flag.name}", *([f"-{flag.shorthand}"] if flag.shorthand else [])]:
            yield f"flag {words} {name}{'' if flag.kind == 'bool' else '='}"
    for child in children:
        yield from describe_command(f"{words} {child.name}", child.flags, child.children)


if __name__ == "__main__":
    flags = describe_flags("etcdkit" if find_spec("etcdkit") else "etcdpy")
    print(*sorted({line.strip() for line in [*describe_python(sys.argv[1]), *flags]}), sep="\n")
