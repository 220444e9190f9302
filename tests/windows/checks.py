"""The installed client and etcdctl on Windows. `with_member.py` runs this file, and names a member in ETCDCTL_*."""

import asyncio
import hashlib
import os
import socket
import subprocess
import sys
import sysconfig
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdkit import AsyncClient, Client, EtcdError, admin
from etcdkit.transport.grpc.blocking import BlockingChannel

assert sys.platform == "win32"
SCRIPTS = Path(sysconfig.get_path("scripts"))
PATIENCE_SECONDS = 120
TIMEOUTS = [f"--dial-timeout={PATIENCE_SECONDS}s", f"--command-timeout={PATIENCE_SECONDS}s"]
ALL_BYTES = bytes(range(256))
# etcdctl, which gets Ctrl-C when a file `ctrl-c` appears. A real one would reach all processes of the console.
INTERRUPTIBLE = """
import os, signal, threading, time
from etcdkit.cli.etcdctl.main import main
def interrupt():
    while not os.path.exists("ctrl-c"):
        time.sleep(0.05)
    signal.raise_signal(signal.SIGINT)
threading.Thread(target=interrupt, daemon=True).start()
main()
"""


@pytest.fixture
def client():
    with Client(timeout=PATIENCE_SECONDS) as made:
        yield made


@pytest.fixture(autouse=True)
def in_temporary_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(program, *words, stdin=b""):
    return subprocess.run([SCRIPTS / f"{program}.exe", *words], input=stdin, capture_output=True, check=False)


def etcdctl(*words, stdin=b""):
    done = run("etcdctl", *TIMEOUTS, *words, stdin=stdin)
    assert done.returncode == 0, done.stderr
    return done.stdout


@contextmanager
def running_etcdctl(*words):
    command = [sys.executable, "-c", INTERRUPTIBLE, *TIMEOUTS, *words]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


def check_snapshot(name):
    content = Path(name).read_bytes()
    assert hashlib.sha256(content[:-32]).digest() == content[-32:]


def test_the_client_watches_locks_and_saves_a_snapshot(client):
    with client.watch("large") as events, client.lock("sync") as lock:
        client.put("large", ALL_BYTES * 4000)
        assert next(iter(events)).kv.value == ALL_BYTES * 4000
        assert client.txn().when(lock.is_held).commit()
    assert client.count("sync/") == 0
    client.maintenance.save_snapshot("backup.db")
    check_snapshot("backup.db")


def test_the_async_client_watches_and_locks():
    async def increment(client):
        async with client.lock("async"):
            await client.put("counter", str(int((await client.get("counter")).text) + 1))

    async def scenario():
        async with AsyncClient(timeout=PATIENCE_SECONDS) as client:
            await client.put("counter", "0")
            async with client.watch("counter") as events:
                await asyncio.gather(*(increment(client) for _ in range(3)))
                changes = aiter(events)
                return [(await anext(changes)).kv.text for _ in range(3)]

    assert asyncio.run(scenario()) == ["1", "2", "3"]


def test_a_certificate_of_an_unknown_authority_is_refused():
    with Client(os.environ["ETCDCTL_ENDPOINTS"]) as client, pytest.raises(EtcdError, match="unknown authority"):
        client.get("a")


def test_a_closed_port_is_named():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with pytest.raises(EtcdError, match="connect: .*refused"):
            BlockingChannel(f"localhost:{closed.getsockname()[1]}", connect_timeout=PATIENCE_SECONDS).connect()


def test_another_thread_ends_a_call_to_a_server_that_hangs():
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor() as pool:
        channel = BlockingChannel(f"127.0.0.1:{server.getsockname()[1]}")
        reading = pool.submit(channel.stream(b"/s/Stream").read, PATIENCE_SECONDS)
        with pytest.raises(TimeoutError):
            reading.result(0.5)
        channel.interrupt()
        assert isinstance(reading.exception(), EtcdError)


def test_the_admin_tools_that_need_no_files_of_a_server_load():
    assert all(map(callable, (admin.defragment, admin.diagnose, admin.usage)))


def test_etcdctl_changes_no_byte(client):
    assert etcdctl("put", "ключ", stdin=b"\r\n" + ALL_BYTES) == b"OK\n"
    assert client.get("ключ").value == b"\r\n" + ALL_BYTES
    assert etcdctl("get", "ключ") == "ключ\n\r\n".encode() + ALL_BYTES + b"\n"


def test_etcdctl_reads_a_transaction_with_the_line_ends_of_windows(client):
    assert etcdctl("txn", stdin=b'version("t") = "0"\r\n\r\nput t 1\r\n\r\n\r\n').startswith(b"SUCCESS\n")
    assert client.get("t").value == b"1"


def test_etcdctl_watches_until_its_output_is_closed(client):
    with running_etcdctl("watch", "w", f"--rev={client.put('w', '1')}") as process:
        assert process.stdout.read(8) == b"PUT\nw\n1\n"
        process.stdout.close()
        client.put("w", "2")
        assert (process.wait(), process.stderr.read()) == (1, b"")


def test_etcdctl_runs_a_command_under_a_lock():
    assert etcdctl("lock", "job", "--", "cmd", "/c", "echo %ETCD_LOCK_KEY%").startswith(b"job/")


def test_ctrl_c_releases_a_lock(client):
    with running_etcdctl("lock", "--ttl=600", "held") as process:
        assert process.stdout.readline().startswith(b"held/")
        Path("ctrl-c").touch()
        assert process.wait() == 0
    assert client.count("held/") == 0


def test_etcdctl_saves_a_snapshot_over_an_older_one():
    Path("backup.db").write_text("older")
    assert etcdctl("snapshot", "save", "backup.db").startswith(b"Snapshot saved at backup.db\n")
    check_snapshot("backup.db")


@pytest.mark.parametrize("words", ["endpoint status -w table", "member list -w json", "defrag", "usage", "doctor"])
def test_etcdctl_reports(words):
    done = run("etcdctl", *TIMEOUTS, *words.split())
    assert done.stdout and b"Error" not in done.stderr, done.stderr


@pytest.mark.parametrize(
    "command",
    ["etcd", "etcdutl version", "etcdctl snapshot save --keep=1 backups", "etcdctl snapshot restore backup.db"],
)
def test_what_cannot_work_says_so(command):
    done = run(*command.split())
    lines = [line for line in done.stderr.splitlines() if line and not line.startswith(b"Deprecated")]
    assert (done.returncode, len(lines)) == (1, 1), done.stderr
    assert lines[0].endswith(b"does not work on Windows: use Linux or WSL")
