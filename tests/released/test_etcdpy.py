"""The documented examples of the release that was called etcdpy, each in a new process."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.harness import start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow

EMBEDDED = """
async def main() -> None:
    url = ("http://127.0.0.1:0",)  # any free port
    etcd = Etcd(Config(data_dir="my.etcd", listen_client_urls=url, listen_peer_urls=url), silent_logger())
    await etcd.start()
    print("serving on", etcd.client_endpoints)
    await etcd.stop()


asyncio.run(main())
"""
OLD_IMPORTS = """import asyncio
from etcdpy.base.log import silent_logger
from etcdpy.embed.config import Config
from etcdpy.embed.etcd import Etcd
"""
SHORT_IMPORTS = """import asyncio
from etcdkit import Config, Etcd
from etcdkit.base.log import silent_logger
"""
CLIENTS = """import asyncio, sys
from etcdpy.client import AsyncClient, Client
from etcdpy.base.errors import EtcdError, LeaseNotFound
from etcdpy.pb import rpc_pb2
from etcdpy.pb.kv_pb2 import KeyValue
import etcdpy.pb.rpc_pb2

with Client(sys.argv[1:]) as client:
    client.kv.put(b"k", b"v")
    response = client.kv.get(b"k")
    assert type(response) is rpc_pb2.RangeResponse is etcdpy.pb.rpc_pb2.RangeResponse
    assert type(response.kvs[0]) is KeyValue
    print(response.kvs[0].value)
    try:
        client.lease.revoke(1)
    except EtcdError as error:
        print(type(error) is LeaseNotFound)

async def main():
    async with AsyncClient(sys.argv[1:]) as client:
        await client.kv.put(b"k", b"w")
        print((await client.kv.get(b"k")).kvs[0].value)

asyncio.run(main())
"""
REQUESTS = """import sys
from etcdpy.client import Client
from etcdpy.client.request import compare, put_request, watch_request

with Client(sys.argv[1:]) as client:
    done = client.kv.txn([compare("version", b"key", "=", 0)], [put_request(b"key", b"v")])
    for response in client.watch(watch_request(b"k", prefix=True, start_revision=done.header.revision)):
        for event in response.events:
            print(event.kv.value)
            sys.exit()
"""


def run(folder: Path, *words: str) -> tuple[str, list[str]]:
    """Run Python with its default warnings; return what it prints, and the deprecations that it shows."""
    done = subprocess.run(
        [sys.executable, "-E", *words], cwd=folder, capture_output=True, text=True, timeout=PATIENCE_SECONDS
    )
    assert done.returncode == 0, done.stderr
    return done.stdout, re.findall(r"DeprecationWarning: (.*)", done.stderr)


def test_the_embedded_member(tmp_path: Path) -> None:
    printed, warnings = run(tmp_path, "-c", OLD_IMPORTS + EMBEDDED)

    assert re.fullmatch(r"serving on \['127\.0\.0\.1:[1-9]\d+'\]\n", printed)
    assert warnings == [
        "etcdpy.base.log is deprecated: use etcdkit.base.log",
        "etcdpy.embed.config is deprecated: use etcdkit.embed.settings.config",
        "etcdpy.embed.etcd is deprecated: use etcdkit.embed.etcd",
    ]


def test_the_embedded_member_by_its_short_names(tmp_path: Path) -> None:
    printed, warnings = run(tmp_path, "-c", SHORT_IMPORTS + EMBEDDED)

    assert printed.startswith("serving on ['127.0.0.1:") and not warnings


def test_a_star_import_needs_no_library_of_the_server(tmp_path: Path) -> None:
    assert run(tmp_path, "-c", "import sys; sys.modules['lmdb'] = None; from etcdkit import *") == ("", [])


def test_both_clients(tmp_path: Path) -> None:
    with start_etcd(tmp_path, binary=ours_binary("etcd")) as member:
        printed, warnings = run(tmp_path, "-c", CLIENTS, member.endpoint)

    assert printed == "b'v'\nTrue\nb'w'\n"
    assert warnings == [
        "etcdpy.client is deprecated: use RpcClient and AsyncRpcClient of etcdkit.client.rpc",
        "etcdpy.base.errors is deprecated: use etcdkit.base.errors",
        "etcdpy.pb is deprecated: use etcdkit.pb",
    ]


def test_a_transaction_and_a_watch(tmp_path: Path) -> None:
    with start_etcd(tmp_path, binary=ours_binary("etcd")) as member:
        printed, warnings = run(tmp_path, "-c", REQUESTS, member.endpoint)

    assert printed == "b'v'\n"
    assert warnings[1:] == ["etcdpy.client.request is deprecated: use etcdkit.client.rpc.request"]


def test_the_simulator(tmp_path: Path) -> None:
    printed, warnings = run(tmp_path, "-m", "etcdpy.sim", "--replay", "17")

    assert "\nseed 17: " in printed
    assert warnings == ["python -m etcdpy.sim is deprecated: use python -m sim"]


def test_the_package_as_a_program(tmp_path: Path) -> None:
    printed, warnings = run(tmp_path, "-m", "etcdpy", "--version")

    assert printed.startswith("etcd Version: ")
    assert warnings == ["python -m etcdpy is deprecated: use python -m etcdkit"]
