"""Each rule about a client's certificate holds for a resumed session, too."""

import asyncio
import ssl
import time
from dataclasses import replace
from pathlib import Path

import pytest

from etcdkit.transport.tls import TlsSettings, sessions
from tests.support.certificates import Authority
from tests.support.event_loop import run
from tests.support.resuming_client import ResumingClient
from tests.support.transport.secure import secure

pytestmark = pytest.mark.slow

WAYS = {
    "1.3": {},
    "1.2 with tickets": {"version": ssl.TLSVersion.TLSv1_2},
    "1.2 with ids": {"version": ssl.TLSVersion.TLSv1_2, "tickets": False},
}


@pytest.fixture(params=WAYS)
def way(request):
    return WAYS[request.param]


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path, "ca")


@pytest.fixture
def settings(tmp_path, authority):
    pair, crl = authority.issue("server"), authority.revoke(tmp_path / "crl", [])
    return TlsSettings(
        cert_file=str(pair.cert), key_file=str(pair.key), trusted_ca_file=str(authority.cert), crl_file=str(crl)
    )


def visits(settings, *steps, checks_addresses=False):
    """Start a server. Return the results of the steps that are clients; call the others."""

    async def scenario():
        results = []
        async with secure(settings, checks_addresses=checks_addresses) as made:
            for step in steps:
                if isinstance(step, ResumingClient):
                    results.append(await asyncio.to_thread(step.visit, made.port))
                else:
                    step()
        return results

    return run(scenario())


@pytest.mark.parametrize("whose", ["its own", "its intermediate CA"])
def test_a_revoked_certificate(tmp_path, authority, settings, way, whose):
    """Neither the session from before gets in, nor those of the refused handshakes."""
    between = Authority(tmp_path, "between", parent=authority)
    pair = between.issue("client")
    client, other = ResumingClient(pair, **way), ResumingClient(authority.issue("other"), **way)

    def revoke():
        authority.revoke(Path(settings.crl_file), [pair if whose == "its own" else between])

    results = visits(settings, client, client, revoke, client, client, client, other, other)

    assert results == ["full", "resumed", "refused", "refused", "refused", "full", "resumed"]


def test_a_revoked_client_gets_in_with_a_new_certificate(authority, settings, way):
    pair = authority.issue("client")
    client = ResumingClient(pair, **way)

    def replace_it():
        authority.revoke(Path(settings.crl_file), [pair])
        new = authority.issue("new")
        client.context.load_cert_chain(new.cert, new.key)

    assert visits(settings, client, replace_it, client) == ["full", "full"]


@pytest.mark.parametrize("rule", [{"allowed_cn": "good"}, {"allowed_hostname": "localhost"}, {}], ids=str)
def test_names_and_addresses(authority, settings, way, rule):
    good = ResumingClient(authority.issue("good"), **way)
    bad = ResumingClient(authority.issue("bad", hosts=("10.9.8.7",)), **way)

    results = visits(replace(settings, **rule), good, good, bad, bad, checks_addresses=not rule)

    assert results == ["full", "resumed", "refused", "refused"]


@pytest.mark.parametrize("is_key_broken", [False, True])
def test_a_removed_authority(tmp_path, authority, settings, way, is_key_broken):
    client = ResumingClient(authority.issue("client"), **way)

    def remove():
        authority.cert.write_bytes(Authority(tmp_path, "other").cert.read_bytes())
        if is_key_broken:
            Path(settings.key_file).write_text("half written")

    assert visits(settings, client, client, remove, client) == ["full", "resumed", "refused"]


@pytest.mark.parametrize("whose", ["its own", "its intermediate CA", "the trusted CA"])
def test_no_session_outlives_a_certificate(tmp_path, settings, way, whose, monkeypatch):
    """OpenSSL keeps the real time, so the full handshake that follows succeeds here."""
    days = {"its own": 30, "its intermediate CA": 30, "the trusted CA": 30, whose: 1}
    root = Authority(tmp_path, "ca", days=days["the trusted CA"])
    between = Authority(tmp_path, "between", parent=root, days=days["its intermediate CA"])
    client = ResumingClient(between.issue("client", days=(-1, days["its own"])), **way)
    now = time.time()

    def after(hours):
        return lambda: monkeypatch.setattr(time, "time", lambda: now + hours * 3600)

    assert visits(settings, client, after(23), client, after(25), client) == ["full", "resumed", "full"]


def test_the_memory_for_sessions_is_limited(authority, settings, monkeypatch):
    monkeypatch.setattr(sessions, "CERTIFICATES_MAX", 2)
    first, second = (ResumingClient(authority.issue(name)) for name in "ab")

    assert visits(settings, first, first, second, first, first) == ["full", "resumed", "full", "full", "resumed"]
