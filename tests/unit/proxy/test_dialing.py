"""Connecting to members, and what is said of failures."""

import asyncio
import socket
import ssl
from pathlib import Path

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.proxy.dialing import CertificateCheck, DialFailed, dial, probe
from etcdkit.transport.dial.reasons import dial_text
from etcdkit.transport.srv import SrvTarget
from tests.support.certificates import Authority
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.proxy.behind import server


@pytest.mark.parametrize(
    ("error", "text"),
    [
        (TimeoutError(), "dial tcp [::1]:2: i/o timeout"),
        (socket.gaierror(-2, "unknown"), "dial tcp: lookup ::1: no such host"),
        (OSError(113, "other words"), "dial tcp [::1]:2: connect: no route to host"),
    ],
)
def test_errors_read_as_those_of_go(error: Exception, text: str) -> None:
    assert dial_text("[::1]:2", error) == text


def test_a_port_without_a_server() -> None:
    port = free_port()
    target = SrvTarget("127.0.0.1", port)
    for attempt in (dial(target, asyncio.Protocol, seconds_max=9), probe(target, seconds_max=9)):
        with pytest.raises(DialFailed, match=f"dial tcp 127.0.0.1:{port}: connect: connection refused"):
            asyncio.run(attempt)


def test_only_a_trusted_certificate_with_the_right_name_is_good(tmp_path: Path) -> None:
    ours, other = Authority(tmp_path, "ours"), Authority(tmp_path, "other")
    pair = ours.issue("server", hosts=["members.test"])
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pair.cert, pair.key)

    async def check(authority: Authority, name: str) -> str:
        async with server("s", tls=tls) as port:
            try:
                checks = CertificateCheck(str(authority.cert), silent_logger())
                await checks.check(SrvTarget("127.0.0.1", port), name, seconds_max=PATIENCE_SECONDS)
            except DialFailed as error:
                return str(error).partition(": ")[2]
            return ""

    assert asyncio.run(check(ours, "members.test")) == ""
    assert "x509" in asyncio.run(check(ours, "else.test"))
    assert "certificate signed by unknown authority" in asyncio.run(check(other, "members.test"))
