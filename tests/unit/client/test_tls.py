"""Which certificates a client accepts."""

import ssl
import subprocess
import sys

import pytest
from cryptography.hazmat.primitives import serialization

from etcdkit import Client
from etcdkit.client.tls import default_context
from etcdkit.throwaway.certificates import Certificates


def test_every_version_of_python_accepts_what_go_accepts() -> None:
    context = default_context()
    assert ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN in context.verify_flags
    assert ssl.VerifyFlags.VERIFY_X509_STRICT not in context.verify_flags
    assert context.verify_mode is ssl.CERT_REQUIRED


@pytest.fixture
def locked(tmp_path):
    """Files whose key has the password `secret`."""
    files = Certificates(tmp_path)
    key = serialization.load_pem_private_key(files.key.read_bytes(), None)
    protection = serialization.BestAvailableEncryption(b"secret")
    files.key.write_bytes(key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, protection))
    return files


@pytest.mark.parametrize("user", ["", "app:secret"])
def test_a_key_without_a_certificate_is_refused_if_there_would_be_no_tls(locked, user):
    with pytest.raises(ValueError, match="key is given without cert"):
        Client("unix:none", key=str(locked.key), user=user)


def test_the_password_of_a_key_is_given(locked):
    files = {"ca": str(locked.cert), "cert": str(locked.cert), "key": str(locked.key)}
    Client("unixs:none", **files, key_password="secret").close()

    with pytest.raises(OSError, match=f"{locked.key.name} is protected by a password"):
        Client("unixs:none", **files, key_password="wrong")


@pytest.mark.parametrize(("typed", "is_loaded"), [("secret\n", True), ("", False)])
def test_the_password_of_a_key_is_read_from_standard_input(locked, typed, is_loaded):
    program = "import sys, etcdkit; etcdkit.Client('unixs:none', ca=sys.argv[1], cert=sys.argv[1], key=sys.argv[2])"
    command = [sys.executable, "-c", program, locked.cert, locked.key]

    # A session of its own has no terminal.
    done = subprocess.run(command, input=typed, capture_output=True, text=True, start_new_session=True, check=False)

    assert (done.returncode == 0, "is protected by a password" in done.stderr) == (is_loaded, not is_loaded)
