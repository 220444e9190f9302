"""Programs that use Python's lazy imports, or pass a client to another process."""

import multiprocessing
import subprocess
import sys

import pytest

from etcdkit import AsyncClient, Client
from tests.support.etcdctl import PATIENT_COMMAND, PATIENT_DIAL, ctl
from tests.support.harness import clean_environment
from tests.support.patience import PATIENCE_SECONDS

LAZY = {"PYTHON_LAZY_IMPORTS": "all"}
# The member is a process with this environment, too.
PROGRAM = f"""
import asyncio, subprocess, sys
from etcdkit import AsyncClient
from etcdkit.testing import EtcdServer

async def read(endpoint):
    async with AsyncClient(endpoint, timeout={PATIENCE_SECONDS}) as client:
        return (await client.get("key")).text

with EtcdServer() as server, server.client(timeout={PATIENCE_SECONDS}) as client:
    with client.lock("lock"), client.watch("key") as events:
        client.put("key", "value")
        next(iter(events))
    print(server.endpoint, asyncio.run(read(server.endpoint)), flush=True)
    sys.stdin.read()
"""


@pytest.mark.slow(order=5)
def test_clients_etcdctl_and_a_member_work_with_lazy_imports(tmp_path):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, "-c", PROGRAM], **pipes, env=clean_environment(LAZY)) as program:
        endpoint, value = program.stdout.readline().split()
        assert value == "value"
        for words in ("get key", "lock job true", f"snapshot save --keep=1 {tmp_path}/archives"):
            done = ctl(endpoint, PATIENT_DIAL, PATIENT_COMMAND, *words.split(), environment=LAZY)
            assert done.returncode == 0, done.stderr
    assert program.returncode == 0


def test_a_program_that_makes_lazy_imports_eager_needs_no_extra():
    program = """
import sys
sys.modules.update(dict.fromkeys(["cronsim", "cryptography", "lmdb", "pydantic", "pydantic_core", "uvloop", "yaml"]))
sys.set_lazy_imports_filter(lambda importer, name, fromlist: importer.startswith("shop"))
from etcdkit import AsyncClient, Client
from etcdkit.admin import diagnose
from etcdkit.testing import EtcdServer
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_a_client_as_the_argument_of_a_process_says_what_to_do(kind):
    process = multiprocessing.get_context("spawn").Process(target=print, args=(kind("127.0.0.1:1"),))
    with pytest.raises(TypeError, match=f" {kind.__name__} .* make a new client there"):
        process.start()
