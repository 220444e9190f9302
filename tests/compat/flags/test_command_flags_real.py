"""Every command line that the help of an upstream version describes is accepted, with the same defaults."""

import re
import subprocess

import pytest

from etcdkit.cli.etcd.proxy_table import GATEWAY_FLAGS, GRPC_PROXY_FLAGS
from etcdkit.cli.etcdctl import table as etcdctl
from etcdkit.cli.etcdutl import table as etcdutl
from etcdkit.embed.settings.flag_table import BY_NAME
from tests.support.harness import clean_environment
from tests.support.machine import GO_VERSIONS, go_etcd

pytestmark = pytest.mark.slow(order=5)

# `-w, --write-out string   text (default "simple")`, and etcdctl's older `-w, --write-out="simple"   text`.
FLAG = re.compile(r"^ +(?:-(\w), )?--([\w-]+)(?:\[?=(\S*?)\]?\t.*| .*?(?:\(default (\S+)\))?)$", re.MULTILINE)
COMMAND = re.compile(r"^(?:\t([a-z-]+)\t|  ([a-z0-9-]+) +[A-Z\[])", re.MULTILINE)


def read_help(program, *words):
    done = subprocess.run([program, *words], capture_output=True, text=True, env=clean_environment())
    return done.stdout + done.stderr


def compare_flags(text, flags):
    """Yield the flags of a help text that we lack, and those with another default."""
    ours, theirs = {flag.name: flag for flag in flags}, FLAG.findall(text)
    assert theirs, text
    for short, name, older, default in theirs:
        flag, default = ours.get(name), (older or default).strip('"[]')
        if name == "help":
            continue
        if flag is None or short not in ("", flag.shorthand):
            yield f"no --{name}"
        elif flag.parse(flag.default) != flag.parse(default) if default else flag.parse(flag.default):
            yield f"--{name}={default}"


def compare_commands(program, table, path):
    words = [command.name for command in path[1:]]
    text = read_help(program, *words, "--help")
    has_options = not words and "etcdctl options" in text  # 3.7 lists its global flags there
    yield from compare_flags(read_help(program, "options") if has_options else text, table.flags_of(path))
    if path[-1].required:
        refusal = read_help(program, *words).splitlines()[0]
        yield from (f"{words} needs --{name}" for name in path[-1].required if f'"{name}"' not in refusal)
    listed = {"".join(names) for names in COMMAND.findall(text)} - {program.name}
    yield from (f"no command {name}" for name in listed - {child.name for child in path[-1].children})
    for child in path[-1].children:
        if re.search(rf"^\s+{child.name}\s", text, re.MULTILINE):
            yield from compare_commands(program, table, [*path, child])


@pytest.mark.parametrize("version", GO_VERSIONS)
@pytest.mark.parametrize(("name", "table"), [("etcdctl", etcdctl), ("etcdutl", etcdutl)])
def test_the_tools(version, name, table):
    # The first has no effect here, and the second follows ETCDCTL_BEHAVE_AS.
    known = {"--initial-memory-map-size=0", "--timeout=10s"}
    known |= {"--bump-revision=", "--bump-revision=0"}  # a restore bumps by default

    assert set(compare_commands(go_etcd(version) / name, table, [table.ROOT])) - known == set()


@pytest.mark.parametrize("version", GO_VERSIONS)
@pytest.mark.parametrize(("name", "flags"), [("gateway", GATEWAY_FLAGS), ("grpc-proxy", GRPC_PROXY_FLAGS)])
def test_the_proxies(version, name, flags):
    text = read_help(go_etcd(version) / "etcd", name, "start", "--help")

    assert set(compare_flags(text, flags)) - {"--dial-keepalive-time="} == set()  # on purpose: docs/deploy/proxies.md


@pytest.mark.parametrize("version", GO_VERSIONS)
def test_the_server_has_every_flag(version):
    names = set(re.findall(r"^ +--([\w-]+)", read_help(go_etcd(version) / "etcd", "--help"), re.MULTILINE))

    assert "data-dir" in names
    assert names - BY_NAME.keys() == set()
