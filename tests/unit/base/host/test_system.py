"""The Linux calls and their fallbacks give the same results."""

import errno
import fcntl
import mmap
import os
import resource
import socket
import subprocess
import time

import pytest

from etcdkit.base.host import socket_options, system
from etcdkit.storage.files import try_lock
from etcdkit.transport.http2.choice import BINDING


@pytest.fixture(params=["native", "fallback"])
def each_system(request, monkeypatch):
    if request.param == "fallback":
        monkeypatch.setattr(system, "IS_LINUX", False)


@pytest.fixture
def file(tmp_path):
    with open(tmp_path / "file", "w+b", buffering=0) as opened:
        opened.write(b"0123456789")
        yield opened


@pytest.mark.needs("lsof")
def test_ports_belong_to_the_process_that_has_the_socket(each_system):
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        listened = system.Ports(server.getsockname()[1])
        connected = system.Ports(client.getsockname()[1], listened.local)
        elsewhere = system.Ports(connected.local, 1)

        owners = system.find_port_owners({listened, connected, elsewhere}, [os.getpid(), 2**22])

    assert owners == {listened: os.getpid(), connected: os.getpid()}


@pytest.mark.needs("ps")
def test_a_process_group_is_listed(each_system):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, process_group=0) as first:
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, process_group=first.pid) as second:
            assert set(system.list_process_group(first.pid)) == {first.pid, second.pid}


def test_allocate_extends_a_file_and_never_shortens_it(each_system, file):
    system.allocate(file.fileno(), 4)
    system.allocate(file.fileno(), 12)

    assert os.pread(file.fileno(), 100, 0) == b"0123456789\0\0"


def test_a_locked_file_cannot_be_locked_again(each_system, file):
    with open(file.name, "r+b") as again:
        assert try_lock(file.fileno())
        assert not try_lock(again.fileno())


def test_on_macos_a_plain_sync_replaces_an_unsupported_full_sync_but_no_failed_one(monkeypatch):
    calls, errors = [], [0, errno.ENOTSUP, errno.EIO]

    def control(fd, command):
        calls.append(command)
        if number := errors.pop(0):
            raise OSError(number, "refused")

    monkeypatch.setattr(system, "IS_LINUX", False)
    monkeypatch.setattr(system, "IS_MACOS", True)
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", "full", raising=False)
    monkeypatch.setattr(fcntl, "fcntl", control)
    monkeypatch.setattr(os, "fsync", lambda fd: calls.append("plain"))

    system.fdatasync(-1)
    system.fdatasync(-1)
    with pytest.raises(OSError, match="refused"):
        system.fdatasync(-1)

    assert calls == ["full", "full", "plain", "full"]


def test_the_binding_has_the_clock_of_the_deadlines_that_it_gets():
    monotonic = pytest.importorskip(BINDING).monotonic
    rounding_seconds = 1e-6

    assert time.monotonic() - rounding_seconds <= monotonic() <= time.monotonic() + rounding_seconds


@pytest.mark.skipif(not system.IS_LINUX, reason="the numbers are those of Linux")
def test_the_numbers_agree_with_the_names_that_this_python_has():
    known = vars(fcntl) | vars(resource) | vars(socket)
    constants = vars(system) | vars(socket_options)
    ours = {name[1:]: number for name, number in constants.items() if name.isupper() and name[1:] in known}

    assert ours and ours == {name: known[name] for name in ours}


@pytest.mark.skipif(not system.IS_LINUX, reason="needs Linux's list of maps")
@pytest.mark.parametrize("name", ["db", "a b", "a\nb"])
def test_the_maps_of_a_file_are_found_whatever_its_name(tmp_path, name):
    (tmp_path / name).write_bytes(bytes(4096))
    with open(tmp_path / name, "r+b") as file:
        assert not system.advise_maps(file.fileno(), is_random=True)
        with mmap.mmap(file.fileno(), 0):
            assert system.advise_maps(file.fileno(), is_random=True)
