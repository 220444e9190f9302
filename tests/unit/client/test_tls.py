"""Which certificates a client accepts."""

from __future__ import annotations

import io
import ssl

import pytest
from cryptography.hazmat.primitives import serialization

from etcdkit import Client
from etcdkit.client.tls import default_context
from etcdkit.testing.certificates import Certificates


def test_every_version_of_python_accepts_what_go_accepts() -> None:
    context = default_context()
    assert ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN in context.verify_flags
    assert ssl.VerifyFlags.VERIFY_X509_STRICT not in context.verify_flags
    assert context.check_hostname and context.verify_mode is ssl.CERT_REQUIRED


def test_a_key_with_a_password_is_named_where_no_terminal_can_be_asked(tmp_path, monkeypatch):
    files = Certificates(tmp_path)
    key = serialization.load_pem_private_key(files.key.read_bytes(), None)
    protection = serialization.BestAvailableEncryption(b"secret")
    files.key.write_bytes(key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, protection))
    monkeypatch.setattr("sys.stdin", io.StringIO())
    with pytest.raises(OSError, match=f"{files.key.name} is protected by a password"):
        Client("unixs:none", cert=str(files.cert), key=str(files.key))
