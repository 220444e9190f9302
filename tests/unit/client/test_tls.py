"""Which certificates a client accepts."""

from __future__ import annotations

import ssl

from etcdkit.client.tls import default_context


def test_every_version_of_python_accepts_what_go_accepts() -> None:
    context = default_context()
    assert ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN in context.verify_flags
    assert ssl.VerifyFlags.VERIFY_X509_STRICT not in context.verify_flags
    assert context.check_hostname and context.verify_mode is ssl.CERT_REQUIRED
