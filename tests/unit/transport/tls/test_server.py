"""Who gets in: what is checked after the handshake. See tests/compat/security/test_tls_real.py for the rest."""

import asyncio
import gc
import socket
import ssl
import threading
from dataclasses import replace
from pathlib import Path

import pytest
import uvloop

from etcdkit.base.log import close_logger
from etcdkit.transport.dial.from_files import TlsFilesError
from etcdkit.transport.tls import Credentials, TlsClient, TlsSettings
from etcdkit.transport.tls.errors import TlsRefused
from etcdkit.transport.tls.files import read_authorities
from etcdkit.transport.tls.revocation import RevocationList
from tests.support.certificates import Authority
from tests.support.log_output import logger_to
from tests.support.patience import PATIENCE_SECONDS
from tests.support.transport.secure import LOG, Echo, Lines, Silent, secure, settings_of


async def is_let_in(server: TlsSettings, client: TlsSettings, *, checks_addresses: bool = False) -> bool:
    async with secure(server, client=client, checks_addresses=checks_addresses) as made:
        try:
            app = await made.client.connect("127.0.0.1", made.port, Silent)
        except ConnectionError:
            return False
        app.transport.write(b"x")
        waiting = [asyncio.ensure_future(app.wait_received(1)), asyncio.ensure_future(app.lost.wait())]
        await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED, timeout=PATIENCE_SECONDS)
        for task in waiting:
            task.cancel()
        app.transport.abort()
        return bool(app.received)


def side(authority: Authority, name: str, **made: object) -> TlsSettings:
    pair = authority.issue(name, **made)  # type: ignore[arg-type]
    return TlsSettings(cert_file=str(pair.cert), key_file=str(pair.key), trusted_ca_file=str(authority.cert))


@pytest.mark.parametrize(
    ("changes", "made", "expected"),
    [
        ({"allowed_cn": "a"}, {"common_name": "a"}, True),
        ({"allowed_cn": "a"}, {"common_name": "b", "hosts": ("a",)}, False),
        ({"allowed_hostname": "a.example"}, {"hosts": ("*.example",)}, True),
        ({"allowed_hostname": "a.example"}, {"common_name": "a.example", "hosts": ()}, False),
        ({"allowed_cn": "a,b"}, {"common_name": "a"}, True),
        ({"allowed_cn": "a,b"}, {"common_name": "b"}, True),
        ({"allowed_cn": "a,b"}, {"common_name": "a,b"}, False),
        ({"allowed_cn": "a, b"}, {"common_name": "b"}, True),
        ({"allowed_cn": "Acme, Inc."}, {"common_name": "Acme, Inc."}, True),
        ({"allowed_cn": ("a,b",)}, {"common_name": "a,b"}, True),
        ({"allowed_cn": ("a,b",)}, {"common_name": "a"}, False),
        ({"allowed_hostname": "a.example,b.example"}, {"hosts": ("b.example",)}, True),
        ({"allowed_hostname": "a.example,b.example"}, {"hosts": ("c.example",)}, False),
    ],
)
def test_allowed_names(tmp_path: Path, changes: dict[str, str], made: dict[str, object], expected: bool) -> None:
    authority = Authority(tmp_path, "ca")
    server = replace(side(authority, "server"), **changes)  # type: ignore[arg-type]

    assert uvloop.run(is_let_in(server, side(authority, "client", **made))) is expected


@pytest.mark.parametrize(
    ("host", "expected"), [("127.0.0.1", True), ("10.9.8.7", False), ("localhost", True), ("no.invalid", False)]
)
def test_addresses_of_peers(tmp_path: Path, host: str, expected: bool) -> None:
    authority = Authority(tmp_path, "ca")
    server, client = side(authority, "server"), side(authority, "client", hosts=(host,))

    assert uvloop.run(is_let_in(server, client, checks_addresses=True)) is expected
    skipping = replace(server, skip_client_san_verification=True)
    assert uvloop.run(is_let_in(skipping, client, checks_addresses=True))


def test_files_as_an_editor_saved_them(tmp_path: Path) -> None:
    authority = Authority(tmp_path, "ca")
    crl = authority.revoke(tmp_path / "list.crl", [])
    server, client = replace(side(authority, "server"), crl_file=str(crl)), side(authority, "client")
    for path in tmp_path.iterdir():
        path.write_bytes(("a remark\n" + path.read_text()).replace("\n", "\r\n\r\n  ").encode("utf-8-sig"))

    assert uvloop.run(is_let_in(server, client))


def test_a_file_in_utf_16_is_refused_by_name(tmp_path: Path) -> None:
    authority = Authority(tmp_path, "ca")
    crl = authority.revoke(tmp_path / "list.crl", [])
    for path in (authority.cert, crl):
        path.write_text(path.read_text(), "utf-16")

    with pytest.raises(TlsFilesError, match=f"{authority.cert} is not in UTF-8; save it as UTF-8"):
        read_authorities(str(authority.cert), print)
    with pytest.raises(TlsRefused, match="list.crl is not in UTF-8; save it as UTF-8"):
        RevocationList(str(crl)).refresh()


def refusal_logged(server: TlsSettings, client: TlsSettings) -> dict[str, str]:
    """Return what is logged when the two do not come together, without what differs each time."""
    output = Lines()
    log = logger_to(output)

    async def scenario() -> None:
        async with secure(server, client=client, log=log) as made:
            try:
                await made.client.connect("localhost", made.port, Silent)
            except ConnectionError:
                pass
            while not output.lines:
                await asyncio.sleep(0.01)  # The pause between two looks.

    uvloop.run(scenario())
    close_logger(log)
    (record,) = output.records()
    assert record.pop("remote-addr").startswith("127.0.0.1:")
    return {name: value for name, value in record.items() if name not in ("ts", "caller")}


def test_refusals_are_logged(tmp_path: Path) -> None:
    authority, other = Authority(tmp_path, "ca"), Authority(tmp_path, "other")
    server, client = side(authority, "server"), side(authority, "client", common_name="b")
    common = {"level": "warn", "msg": "rejected connection on client endpoint", "server-name": "localhost"}

    assert refusal_logged(replace(server, allowed_cn="a"), client) == {
        **common,
        "ip-addresses": ["127.0.0.1"],
        "dns-names": ["localhost"],
        "error": "client certificate authentication failed",
    }
    # Go's clients say "bad certificate" of this, those of OpenSSL what is bad about it.
    assert refusal_logged(server, side(other, "stranger")) == {
        **common,
        "error": "remote error: tls: unknown certificate authority",
    }


def test_a_server_name_that_is_not_ascii_is_logged_as_text(tmp_path: Path) -> None:
    output, outgoing = Lines(), ssl.MemoryBIO()
    log = logger_to(output)
    with pytest.raises(ssl.SSLWantReadError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(
            ssl.MemoryBIO(), outgoing, server_hostname="abc.x"
        ).do_handshake()

    async def scenario() -> None:
        async with secure(settings_of(tmp_path), log=log) as made:
            reader, writer = await asyncio.open_connection("127.0.0.1", made.port)
            writer.write(outgoing.read().replace(b"abc.x", b"\xc3\xa9\xff.x"))
            assert await reader.readexactly(1) == b"\x16"  # the handshake goes on
            writer.write(b"no record")
            await reader.read()
            writer.close()

    uvloop.run(scenario())
    close_logger(log)
    assert [record["server-name"] for record in output.records()] == ["\xe9\ufffd.x"]


def test_a_handshake_leaves_nothing_for_the_collector(tmp_path: Path) -> None:
    """Collections are rare in a member: what pointed to itself would pile up under a flood of handshakes."""

    async def scenario() -> None:
        async with secure(settings_of(tmp_path)) as made:
            (await made.client.connect("127.0.0.1", made.port, Echo)).transport.write(b"x")
            async with asyncio.timeout(PATIENCE_SECONDS):
                while not made.served:
                    await asyncio.sleep(0)
            connection = made.served[0].transport
            assert all(
                connection is not value for value in gc.get_referents(connection, getattr(connection, "__dict__", None))
            )
            assert not made.server.unfinished

    uvloop.run(scenario())


def test_a_peer_whose_name_hangs_holds_up_no_other(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog) -> None:
    authority = Authority(tmp_path, "ca")
    slow, well = (side(authority, name, hosts=(name,)) for name in ("hangs.test", "well.test"))
    over, threads = threading.Event(), []

    def look_up(host, *_, **__):
        threads.append(threading.current_thread())
        over.wait(PATIENCE_SECONDS)
        raise socket.gaierror(socket.EAI_AGAIN, "no answer")

    async def scenario() -> None:
        async with secure(side(authority, "server"), client=slow, checks_addresses=True, places=64) as made:
            # More than the loop has threads on any machine.
            apps = [await made.client.connect("127.0.0.1", made.port, Silent) for _ in range(33)]
            other = TlsClient(Credentials(well, LOG), loop=asyncio.get_running_loop())
            apps.append(await other.connect("127.0.0.1", made.port, Silent))
            apps[-1].transport.write(b"x")
            await apps[-1].wait_received(1)
            for app in apps:
                app.transport.abort()

    monkeypatch.setattr(socket, "gethostbyaddr", lambda address: ("well.test", [], [address]))
    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    uvloop.run(scenario())
    over.set()
    for thread in threads:
        thread.join(PATIENCE_SECONDS if thread.daemon else 0)
    assert [thread.daemon for thread in threads] == [True]
    assert not caplog.records  # the look-up has ended after the loop
