"""A client gets a connection only after all checks, whatever has patched `ssl`."""

import asyncio
import json
import os
import socket
import ssl
import subprocess
import sys
from pathlib import Path

import pytest

from etcdkit import AsyncClient, Client
from etcdkit.client.tls import default_context
from etcdkit.throwaway.process import Process
from etcdkit.transport.dial.aio_handshake import handshake
from tests.support.certificates import Authority
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)

TRUSTSTORE = "import truststore; truststore.inject_into_ssl()"
PATCHES = {
    "nothing": "",
    "truststore": TRUSTSTORE,
    "truststore after the import": f"import etcdkit.client.tls; {TRUSTSTORE}",
    "eventlet": "import eventlet; eventlet.monkey_patch()",
    "gevent": "import gevent.monkey; gevent.monkey.patch_all()",
}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("handshake")


@pytest.fixture(scope="module")
def port(folder):
    """That of a member whose certificate names only 127.0.0.1. It runs with truststore, as an embedded one may."""
    pair = Authority(folder, "ca").issue("server", common_name="localhost", hosts=["127.0.0.1"])
    Authority(folder, "other")
    port, log = free_port(), folder / "log"
    log.touch()  # the member's process may open it after our first read
    program = f"{TRUSTSTORE}; from etcdkit.cli.programs import etcd; etcd()"
    urls = [f"--{kind}-client-urls=https://127.0.0.1:{port}" for kind in ("listen", "advertise")]
    flags = [*urls, f"--listen-peer-urls=http://127.0.0.1:{free_port()}", *pair.flags()]
    member = Process([sys.executable, "-c", program, *flags], log, folder=folder)
    try:
        wait_until(lambda: "serving client traffic" in log.read_text(), log.read_text, needs=member)
        yield port
    finally:
        member.kill()


def verdicts_after(patch, port, folder):
    """The member's CA is one of the system's."""
    command = [sys.executable, Path(__file__).with_name("patched_client.py"), patch, str(port), folder]
    environment = os.environ | {"SSL_CERT_FILE": str(folder / "ca.crt")}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return {(name, host): texts for name, host, texts in map(json.loads, done.stdout.splitlines())}


@pytest.mark.parametrize("patch", PATCHES)
def test_name_and_ca_are_checked(patch, port, folder):
    verdicts = verdicts_after(PATCHES[patch], port, folder)

    for name in ("ca", "system", "own"):
        assert verdicts[name, "127.0.0.1"] == ["accepted"] * 3
    for name in ("ca", "system"):
        assert "accepted" not in verdicts[name, "localhost"]
        assert "not valid for 'localhost'" in verdicts[name, "localhost"][-1]
    # Unlike ours, Python's default context takes the common name for a host name.
    assert verdicts["own", "localhost"] == ["accepted"] * 3
    assert all("unknown authority" in text for text in verdicts["other ca", "127.0.0.1"])


def test_an_unknown_wrapper_of_contexts_is_not_trusted(port, folder):
    verdicts = verdicts_after(f"{TRUSTSTORE}; truststore.SSLContext.__module__ = 'unknown'", port, folder)

    assert all("a library has replaced" in text for text in verdicts["other ca", "127.0.0.1"])


def test_our_context_checks_names_outside_our_handshake(port, folder):
    context = default_context(str(folder / "ca.crt"))
    with Client(f"127.0.0.1:{port}", ssl_context=context, timeout=PATIENCE_SECONDS) as client:
        client.put("a", "1")

    with socket.create_connection(("127.0.0.1", port)) as plain, pytest.raises(ssl.SSLError, match="mismatch"):
        context.wrap_socket(plain, server_hostname="localhost")


def test_a_users_context_keeps_its_checks_and_overrides_the_variables(port, folder, monkeypatch):
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", f"127.0.0.1:{port}")
    monkeypatch.setenv("ETCDCTL_INSECURE_SKIP_TLS_VERIFY", "true")
    context = ssl.create_default_context(cafile=folder / "ca.crt")

    def connect(factory, **options):
        return asyncio.get_running_loop().create_connection(factory, "127.0.0.1", port, **options)

    async def scenario():
        async with AsyncClient(ssl_context=context, timeout=PATIENCE_SECONDS) as client:
            await client.put("a", "1")
            assert client.options.ssl_context is context
        with pytest.raises(ssl.SSLError, match="not valid for 'elsewhere'"):
            await handshake(connect, pytest.fail, context, "elsewhere")

    asyncio.run(scenario())


def test_wrong_uses_of_ssl_context_are_named():
    with pytest.raises(ValueError, match="cannot be combined with ca"):
        Client("unused:1", ca="ca.pem", ssl_context=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
    with pytest.raises(TypeError, match="not bool"):
        Client("unused:1", ssl_context=False)
