"""Addresses that a gateway refuses to start with, and members that it refuses to forward to."""

import asyncio
import ssl
from pathlib import Path

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.client.tls import default_context
from etcdkit.embed.settings.errors import StartError
from etcdkit.proxy.discovery import SrvSettings
from etcdkit.proxy.gateway.start import GatewaySettings, run_gateway
from tests.support.certificates import Authority
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.proxy.behind import ask_name, server


@pytest.mark.parametrize(
    ("listen", "endpoint", "text"),
    [
        ("127.0.0.1:1", "127.0.0.1", 'error parsing endpoint "127.0.0.1"'),
        ("127.0.0.1:1", "127.0.0.1:x", 'error parsing endpoint "127.0.0.1:x"'),
        ("127.0.0.1:1", "http://127.0.0.1:1/x", "SRV or endpoint (127.0.0.1:1->127.0.0.1:1) should not resolve"),
        ("0.0.0.0:1", "127.0.0.1:1", "SRV or endpoint (127.0.0.1:1->127.0.0.1:1) should not resolve"),
        ("0.0.0.0:x", "127.0.0.1:1", "listen tcp: address tcp/x: unknown port"),
        (":1", "127.0.0.1:1", "failed to resolve listen host: "),
        ("1", "127.0.0.1:1", "failed to validate listen address: 1"),
        ("127.0.0.1:1", "", "no endpoints found"),
    ],
)
def test_refused(listen: str, endpoint: str, text: str) -> None:
    settings = GatewaySettings(
        listen_address=listen, endpoints=[endpoint] if endpoint else [], retry_seconds=1, srv=SrvSettings()
    )
    with pytest.raises(StartError) as caught:
        asyncio.run(run_gateway(settings, silent_logger()))

    assert str(caught.value).startswith(text)


@pytest.mark.parametrize(("signed_by", "name"), [("ours", "tls"), ("other", "")])
def test_certificates_are_checked(signed_by: str, name: str, tmp_path: Path) -> None:
    authorities = {each: Authority(tmp_path, each) for each in ("ours", "other")}
    pair = authorities[signed_by].issue("server")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pair.cert, pair.key)
    trusting = default_context(str(authorities["ours"].cert))

    async def run() -> str:
        async with server("tls", tls=tls) as behind:
            port = free_port()
            settings = GatewaySettings(
                listen_address=f"127.0.0.1:{port}",
                endpoints=[f"https://127.0.0.1:{behind}"],
                retry_seconds=60,
                srv=SrvSettings(trusted_ca_file=str(authorities["ours"].cert)),
            )
            running = asyncio.create_task(run_gateway(settings, silent_logger()))
            try:
                return await ask_when_listening(port, trusting)
            finally:
                running.cancel()

    assert asyncio.run(run()) == name


async def ask_when_listening(port: int, tls: ssl.SSLContext) -> str:
    async with asyncio.timeout(PATIENCE_SECONDS):
        while True:
            try:
                return await ask_name(port, tls=tls)
            except ConnectionRefusedError:
                await asyncio.sleep(0.01)  # The pause between two looks.
