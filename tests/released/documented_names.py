"""The names that the manual shows: Python names with their signatures, commands, flags and configuration keys.

    python -m tests.released.documented_names

writes them to documented_names.txt. That is a step of each release, so the file describes the last release's manual.
"""

import inspect
import re
import subprocess
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path

from etcdkit.api.dashboard import operations
from etcdkit.cli.etcd import proxy_table
from etcdkit.cli.etcdctl import table as etcdctl
from etcdkit.cli.etcdctl2 import table as etcdctl2
from etcdkit.cli.etcdutl import table as etcdutl
from etcdkit.embed.settings.flag_table import FLAGS
from tests.support.ours import ours_binary
from tools.public_api import read_public
from tools.site_pages import PLUMBING

LIST = Path(__file__).with_name("documented_names.txt")
PUBLIC = read_public()
MESSAGES = PUBLIC.pop("etcdkit.pb")
SERVICES = ("kv", "lease", "cluster", "maintenance", "auth")
# Classes that users get from public ones, without importing them.
RETURNED = {
    "etcdkit.client.rpc.RpcClient.watch()": "etcdkit.client.rpc.watch:Watcher",
    "etcdkit.client.rpc.AsyncRpcClient.watch()": "etcdkit.client.rpc.aio_watch:AsyncWatcher",
    "etcdkit.testing.EtcdCluster.members[]": "etcdkit.throwaway.cluster:ClusterMember",
    "etcdkit.testing.EtcdServer.member": "etcdkit.throwaway.member:EtcdMember",
}
# Not public: the ways into the inside of a member, and what it computes from its settings for itself.
INSIDE = re.compile(r".*\.Etcd\.(node|server)|.*\.Config\.\w+ property")


def describe() -> list[str]:
    return sorted({line.strip() for line in [*describe_python(), *describe_programs()]})


def describe_python() -> Iterator[str]:
    for module_name, listed in PUBLIC.items():
        module = import_module(module_name)
        for name in expand(module, listed):
            value, path = getattr(module, name), f"{module.__name__}.{name}"
            yield from describe_value(path, value)
            if ".client" in module_name and name.endswith("Client"):
                client = value(["127.0.0.1:1"])  # it dials only for a call
                for service in SERVICES:
                    yield from describe_members(f"{path}.{service}", type(getattr(client, service)))
    for path, place in RETURNED.items():
        module_name, _, name = place.partition(":")
        yield from describe_members(path, getattr(import_module(module_name), name))
    for name in MESSAGES:
        module = import_module(f"etcdkit.pb.{name}")
        for message in module.DESCRIPTOR.message_types_by_name.values():
            fields = "".join(f", {field.name}=..." for field in message.fields)
            yield f"python etcdkit.pb.{name}.{message.name} def({'*' + fields if fields else ''})"


def expand(module: object, listed: list[str]) -> list[str]:
    if "__all__" not in listed:
        return listed or errors_in(module)
    return [*module.__all__, *[name for name in listed if name != "__all__"]]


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
    ours = [each for each in kind.__mro__ if each.__module__.startswith("etcdkit")]
    hidden = "|".join(PLUMBING.get(kind.__name__.removeprefix("Async"), "").split())
    for name in {name for each in ours for name in attributes_of(each)}:
        is_protocol = re.fullmatch(r"__(a?(enter|exit|iter|next)|len|getitem|contains|bool)__", name)
        value = inspect.getattr_static(kind, name, None)
        is_inside = INSIDE.fullmatch(f"{path}.{name}") or INSIDE.fullmatch(f"{path}.{name} {type(value).__name__}")
        if is_protocol:
            yield f"python {path}.{name}"
        elif not name.startswith("_") and not is_inside and not re.fullmatch(hidden, name):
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


def describe_programs() -> Iterator[str]:
    for flag in FLAGS:
        if flag.support in ("works", "harmless"):
            yield f"flag etcd --{flag.name}{'' if flag.kind == 'bool' else '='}"
            yield from (f"flag etcd --{flag.name}={choice}" for choice in flag.choices)
            if flag.key != "-":
                yield f"config-key {flag.key or flag.name}"
    for program, table in (("etcdctl", etcdctl), ("etcdutl", etcdutl)):
        yield from describe_command(program, table.flags_of([table.ROOT]), table.ROOT.children)
    yield from describe_command("etcdctl(API 2)", etcdctl2.GLOBAL_FLAGS, etcdctl2.COMMANDS)
    yield from describe_command("etcd gateway start", proxy_table.GATEWAY_FLAGS, ())
    yield from describe_command("etcd grpc-proxy start", proxy_table.GRPC_PROXY_FLAGS, ())
    yield from (f"dashboard {name}" for name in (*operations.READS, *operations.CHANGES, *operations.STREAMS))
    yield from describe_demo()


def describe_demo() -> Iterator[str]:
    """It has no table of flags, so they are read from its help."""
    text = subprocess.check_output([ours_binary("etcd"), "demo", "--help"], text=True)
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
    LIST.write_text("".join(f"{line}\n" for line in describe()))
