"""Certificates for members with TLS: a connection to such a member is in test_server.py."""

import ssl
from pathlib import Path

from etcdkit.throwaway.certificates import Certificates


def test_the_files_fit_together(tmp_path: Path) -> None:
    certificates = Certificates(tmp_path)

    ssl.create_default_context(cafile=str(certificates.ca))
    ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(certificates.cert, certificates.key)
    assert certificates.flags == [f"--cert-file={tmp_path}/server.crt", f"--key-file={tmp_path}/server.key"]
