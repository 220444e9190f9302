"""Runs a member in `FOLDER/data`, and reads its files."""

import os
import shlex
import subprocess

from etcdkit.cli.etcdutl import main as etcdutl
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.state.request.proposal import PUT
from etcdkit.storage.schema import buckets
from tests.support.event_loop import run, until
from tests.support.server.running_server import PEER_URL, running_server

SAME_MEMBER = (f"--initial-cluster=default={PEER_URL}", f"--initial-advertise-peer-urls={PEER_URL}")


def serve(folder, *keys, **settings):
    """Start, put the keys, and stop. Return the key of each revision."""

    async def scenario():
        async with running_server(folder, **settings) as (server, _):
            for key in keys:
                await server.service.call(PUT, PutRequest(key=key.encode(), value=b"value of " + key.encode()))
                await until(lambda: not server.snapshots.is_busy)
            return keys_of(server.backend.scan(buckets.KEY, b"", None))

    return run(scenario())


def keys_of(records):
    """The empty record of a bump has no key."""
    return [KeyValue.FromString(stored).key.decode(errors="replace") for _, stored in records if stored]


def read_keys(reader):
    return keys_of(record for chunk in reader.iterate(b"key") for record in chunk)


def utl(*words):
    assert etcdutl.run([str(word) for word in words]) == 0


def follow(advice):
    """Run the commands at the end of an error."""
    for command in str(advice).rpartition(" run: ")[2].split(" && "):
        program, *words = shlex.split(command)
        if program == "etcdutl":
            utl(*words)
        else:
            subprocess.run([program, *words], check=True)


def shorten_logs(folder):
    """Cut off the preallocated zeros, so that copies are quick."""
    for path in folder.rglob("*.wal"):
        with path.open("rb") as file:
            os.truncate(path, (len(file.read(1 << 22).rstrip(b"\0")) // 4096 + 2) * 4096)


def files_of(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}
