"""Addresses that cannot be had, in the words of Go's net package. Those of sockets' files stand in test_server.py."""

import asyncio
import socket
from pathlib import Path

import pytest

from etcdkit.transport.listener import Listener


def complaint(host: str, port: int, unix_path: str = "") -> str:
    """Return the text of the refusal to listen."""
    loop = asyncio.new_event_loop()
    listener = Listener(host, port, asyncio.Protocol, loop=loop, unix_path=unix_path)
    try:
        with pytest.raises(OSError, match=r"^(listen|remove) ") as caught:
            listener.bind()
    finally:
        listener.close()
        loop.close()
    return str(caught.value)


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
def test_a_port_in_use(host: str) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        assert complaint(host, port) == f"listen tcp 127.0.0.1:{port}: bind: address already in use"


def test_an_address_that_is_not_ours() -> None:
    assert complaint("192.0.2.1", 2379) == "listen tcp 192.0.2.1:2379: bind: cannot assign requested address"


def test_a_port_that_no_machine_has() -> None:
    """The system would take 99999 for 34463."""
    assert complaint("127.0.0.1", 99999) == "listen tcp: address 99999: invalid port"


def test_sockets_where_none_can_be(tmp_path: Path) -> None:
    missing = tmp_path / "missing" / "sock"
    assert complaint("", 0, str(missing)) == f"listen unix {missing}: bind: no such file or directory"
    file = tmp_path / "file"
    file.touch()
    assert complaint("", 0, f"{file}/sock") == f"remove {file}/sock: not a directory"


def test_missing_permission(monkeypatch: pytest.MonkeyPatch) -> None:
    """The superuser has it everywhere, so the system's answer is given here."""

    def refuse(sock: socket.socket, address: object) -> None:
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr(socket.socket, "bind", refuse)
    assert complaint("127.0.0.1", 80) == "listen tcp 127.0.0.1:80: bind: permission denied"


@pytest.mark.parametrize("host", ["0.0.0.0", "::"])
def test_everywhere_is_ipv4_and_ipv6(host: str) -> None:
    loop = asyncio.new_event_loop()
    listener = Listener(host, 0, asyncio.Protocol, loop=loop)
    try:
        listener.bind()
        socket.create_connection(("127.0.0.1", listener.port)).close()
        if socket.has_dualstack_ipv6():
            assert listener._sock is not None and listener._sock.family == socket.AF_INET6
    finally:
        listener.close()
        loop.close()
