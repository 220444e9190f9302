"""The next connection of the Python client and of etcdctl uses renewed files."""

import errno
import os
import shutil
import socket
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization

from etcdkit import Client
from etcdkit.cli.common.tls import client_context
from etcdkit.transport.dial import renewal
from etcdkit.transport.dial.handshake import handshake
from tests.support.certificates import Authority
from tests.support.patience import PATIENCE_SECONDS


@pytest.fixture(params=["client", "etcdctl"])
def load(request):
    def make(ca, cert, key):
        if request.param == "client":
            return Client("unixs:none", ca=ca, cert=cert, key=key).options.ssl_context
        return client_context(authority=str(ca), cert=str(cert), key=str(key), verify=True)

    return make


@pytest.fixture
def ca(tmp_path):
    return Authority(tmp_path, "ca")


@pytest.fixture
def trusted(ca, tmp_path):
    return Path(shutil.copy(ca.cert, tmp_path / "trusted.crt"))


def shown_name(context, authority, clients=None):
    """Connect to a server of `authority`, and return the client's name as the server sees it."""
    server, pair = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), authority.issue("server")
    server.load_cert_chain(pair.cert, pair.key)
    server.load_verify_locations((clients or authority).cert)
    server.verify_mode = ssl.CERT_REQUIRED
    near, far = socket.socketpair()
    far.settimeout(PATIENCE_SECONDS)

    def connect():
        yield from ()
        return near

    with near, far, ThreadPoolExecutor(1) as pool:
        accepted = pool.submit(server.wrap_socket, far, server_side=True)
        with pytest.raises(StopIteration) as finished:
            next(handshake(connect, context, "localhost", ()))
        with finished.value.value, accepted.result() as secure:
            return secure.getpeercert()["subject"][0][0][1]


def protect(pair, password):
    key = serialization.load_pem_private_key(pair.key.read_bytes(), None)
    protection = serialization.BestAvailableEncryption(password)
    pair.key.write_bytes(key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, protection))
    return pair


def test_kubernetes_swaps_a_link_after_the_program_has_changed_its_directory(load, tmp_path, monkeypatch):
    def publish(version):
        (tmp_path / version).mkdir()
        authority = Authority(tmp_path / version, "ca")
        authority.issue("tls", common_name=version)
        (tmp_path / "..new").symlink_to(version)
        (tmp_path / "..new").replace(tmp_path / "..data")
        return authority

    old, names = publish("old"), ("ca.crt", "tls.crt", "tls.key")
    monkeypatch.chdir(tmp_path)
    for name in names:
        Path(name).symlink_to(f"..data/{name}")
    context = load(*names)
    monkeypatch.chdir("old")
    assert shown_name(context, old) == "old"

    new = publish("new")

    assert shown_name(context, new) == "new"
    with pytest.raises(ssl.SSLCertVerificationError):
        shown_name(context, old, new)


@pytest.mark.slow
@pytest.mark.parametrize("which", range(3), ids=["ca", "cert", "key"])
@pytest.mark.parametrize("damage", ["missing", "empty", "cut", "malformed"])
def test_the_last_good_file_stays_with_one_warning(load, ca, trusted, which, damage, caplog, capsys):
    pair = ca.issue("first")
    paths = trusted, pair.cert, pair.key
    context = load(*paths)
    ca.issue("second").move_to(pair)
    assert shown_name(context, ca) == "second"
    path = paths[which]
    begin, line, *_, end = path.read_text().splitlines(keepends=True)
    texts = {"empty": "", "cut": ca.issue("other").cert.read_text() + begin + line, "malformed": begin + line + end}

    path.unlink()
    if damage in texts:
        path.write_text(texts[damage])

    assert [shown_name(context, ca) for _ in range(2)] == ["second"] * 2
    ca.issue("third").move_to(pair)
    shutil.copy(ca.cert, trusted)
    assert shown_name(context, ca) == "third"
    (warning,) = caplog.messages or capsys.readouterr().err.splitlines()
    assert "the last good one stays" in warning and str(path) in warning


def test_a_key_that_comes_late_does_not_hold_back_a_new_ca(load, ca, trusted, tmp_path):
    pair, renewed, other = ca.issue("first"), ca.issue("second"), Authority(tmp_path, "other")
    context = load(trusted, pair.cert, pair.key)

    renewed.cert.replace(pair.cert)
    shutil.copy(other.cert, trusted)
    assert shown_name(context, other, ca) == "first"

    renewed.key.replace(pair.key)
    assert shown_name(context, other, ca) == "second"


def test_a_certificate_is_renewed_for_a_key_whose_file_is_gone(load, ca):
    pair = ca.issue("first")
    context = load(ca.cert, pair.cert, pair.key)
    key = serialization.load_pem_private_key(pair.key.read_bytes(), None)
    pair.key.unlink()

    ca.issue("second", key=key).cert.replace(pair.cert)
    assert shown_name(context, ca) == "second"

    ca.issue("another-key").cert.replace(pair.cert)
    assert shown_name(context, ca) == "second"


def test_a_file_that_could_not_be_opened_is_tried_again(load, ca, monkeypatch):
    def refuse(*_):
        raise OSError(errno.EMFILE, "Too many open files")

    pair = ca.issue("first")
    context = load(ca.cert, pair.cert, pair.key)
    ca.issue("second").move_to(pair)
    with monkeypatch.context() as patch:
        patch.setattr(renewal, "open", refuse, raising=False)
        assert shown_name(context, ca) == "first"

    assert shown_name(context, ca) == "second"


def test_a_pipe_is_read_once(load, ca, caplog, capsys):
    pair, (reading, writing) = ca.issue("first"), os.pipe()
    os.write(writing, ca.cert.read_bytes())
    os.close(writing)
    context = load(f"/dev/fd/{reading}", pair.cert, pair.key)
    os.close(reading)

    ca.issue("second").move_to(pair)

    assert shown_name(context, ca) == "second"
    assert not caplog.messages and not capsys.readouterr().err


@pytest.mark.parametrize("folder", ["/dev/fd", "/proc/self/fd", "/proc/{pid}/fd"])
def test_a_descriptor_whose_number_is_reused_is_not_read_again(load, ca, folder):
    folder = folder.format(pid=os.getpid())
    if not os.path.isdir(folder):
        pytest.skip(f"this system has no {folder}")
    pair, other = ca.issue("first"), ca.issue("another-user")
    with pair.cert.open() as cert, pair.key.open() as key:
        context = load(ca.cert, f"{folder}/{cert.fileno()}", f"{folder}/{key.fileno()}")

        for path, old in (other.cert, cert), (other.key, key):
            with path.open() as new:
                os.dup2(new.fileno(), old.fileno())

        assert shown_name(context, ca) == "first"


def test_a_process_asks_for_the_password_once(load, ca, monkeypatch):
    answers = ["secret"]
    monkeypatch.setattr("getpass.getpass", lambda *_, **__: answers.pop())
    monkeypatch.setattr("etcdkit.cli.common.tls.ask", lambda _: answers.pop().encode())
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    pair = protect(ca.issue("first"), b"secret")
    context = load(ca.cert, pair.cert, pair.key)

    protect(ca.issue("second"), b"secret").move_to(pair)
    assert shown_name(context, ca) == shown_name(load(ca.cert, pair.cert, pair.key), ca) == "second"

    protect(ca.issue("third"), b"another").move_to(pair)
    assert shown_name(context, ca) == "second"


def test_a_context_of_the_program_is_left_alone(ca):
    pair, own = ca.issue("first"), ssl.create_default_context(cafile=ca.cert)
    own.load_cert_chain(pair.cert, pair.key)
    context = Client("unixs:none", ssl_context=own).options.ssl_context

    ca.issue("second").move_to(pair)

    assert shown_name(context, ca) == "first"
