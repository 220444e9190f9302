"""Links between members: what is sent through a cut link arrives when it is whole again."""

import gc
import os
import socket
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from etcdkit.throwaway.links import Links
from tests.support.patience import PATIENCE_SECONDS

# A cut link is silent for ever; nothing that is broken takes so long on one machine.
SILENCE_SECONDS = 0.1


@pytest.fixture
def links() -> Iterator[Links]:
    """This process is the member a."""
    made = Links(lambda: {os.getpid(): "a"})
    yield made
    made.close()


@pytest.fixture
def server() -> Iterator[socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listening:
        listening.settimeout(PATIENCE_SECONDS)
        yield listening


def connect(address: str) -> socket.socket:
    host, _, port = address.partition(":")
    return socket.create_connection((host, int(port)), PATIENCE_SECONDS)


@pytest.mark.parametrize("end", ["a", "b"])
def test_a_cut_link_delivers_later(links: Links, server: socket.socket, end: str) -> None:
    """Whichever end is separated from the others."""
    with connect(links.add("b", f"127.0.0.1:{server.getsockname()[1]}")) as a:
        a.sendall(b"1")
        b, _ = server.accept()
        with b:
            assert b.recv(9) == b"1"
            links.cut(end)
            a.sendall(b"2")
            b.sendall(b"3")
            for silent in (a, b):
                silent.settimeout(SILENCE_SECONDS)
                with pytest.raises(TimeoutError):
                    silent.recv(9)
                silent.settimeout(PATIENCE_SECONDS)
            links.heal(end)
            assert (b.recv(9), a.recv(9)) == (b"2", b"3")


def test_other_members_are_not_cut_off(links: Links, server: socket.socket) -> None:
    links.cut("c")
    with connect(links.add("b", f"127.0.0.1:{server.getsockname()[1]}")) as a:
        a.sendall(b"1")
        b, _ = server.accept()
        with b:
            assert b.recv(9) == b"1"
            a.shutdown(socket.SHUT_WR)
            assert b.recv(9) == b"", "the end of a connection arrives"


@pytest.mark.parametrize("cut", ["a", "c"])
def test_two_members_that_dial_from_one_port_are_told_apart(server, cut):
    """The system gives one local port to several connections, if they lead to different ports."""
    with ExitStack() as stack:
        names = {os.getpid(): "a"}
        links = Links(lambda: names)
        stack.callback(links.close)
        near, far, port = {}, {}, 0
        for source, target in [("a", "b"), ("c", "d")]:
            address = links.add(target, f"127.0.0.1:{server.getsockname()[1]}")
            near[source] = stack.enter_context(socket.socket())
            near[source].setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            near[source].bind(("127.0.0.1", port))
            near[source].connect(("127.0.0.1", int(address.partition(":")[2])))
            port = near[source].getsockname()[1]
            far[source] = stack.enter_context(server.accept()[0])
        # What `cat` receives, it sends back.
        with near.pop("c") as its_socket:
            cat = stack.enter_context(subprocess.Popen(["cat"], stdin=its_socket, stdout=its_socket))
        stack.callback(cat.kill)
        names[cat.pid] = "c"

        links.cut(cut)
        near["a"].sendall(b"1")
        far["c"].sendall(b"1")

        silent, whole = far.pop(cut), far.popitem()[1]
        silent.settimeout(SILENCE_SECONDS)
        with pytest.raises(TimeoutError):
            silent.recv(9)
        whole.settimeout(PATIENCE_SECONDS)
        assert whole.recv(9) == b"1"


def test_links_deliver_while_the_source_of_a_new_connection_is_looked_up(links, server, monkeypatch):
    has_begun, may_end = threading.Event(), threading.Event()

    def search(ports, pids):
        has_begun.set()
        may_end.wait()
        return {}

    address = links.add("b", f"127.0.0.1:{server.getsockname()[1]}")
    with connect(address) as a:
        a.sendall(b"1")
        with server.accept()[0] as b:
            links.cut("c")
            monkeypatch.setattr("etcdkit.throwaway.links.find_port_owners", search)
            with connect(address) as new:
                try:
                    new.sendall(b"2")
                    assert has_begun.wait(PATIENCE_SECONDS)
                    b.sendall(b"3")
                    assert a.recv(9) == b"3"
                finally:
                    may_end.set()


def test_close_also_closes_the_connections_that_have_just_arrived(server, recwarn):
    for _ in range(30):
        links = Links(dict)
        address = links.add("b", f"127.0.0.1:{server.getsockname()[1]}")
        with ExitStack() as stack:
            for _ in range(3):
                stack.enter_context(connect(address))
            links.close()
    gc.collect()
    assert [str(warning.message) for warning in recwarn] == []
