"""The CAs of the host, which count if no CA file is named.

OpenSSL's default depends on the build of Python: conda-forge's trusts only a list of its own. It would miss a CA that
the operator has added to the host, and trust one that was removed. So on Linux the host's list is read, as upstream.

Upstream: Go's crypto/x509/root_linux.go.
"""

from __future__ import annotations

import os
import ssl
import sys
from contextlib import suppress
from typing import Final

BUNDLES: Final = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/cacert.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
)
FOLDER: Final = "/etc/ssl/certs"


def load_host_cas(context: ssl.SSLContext) -> None:
    """SSL_CERT_FILE and SSL_CERT_DIR name other places."""
    bundle = os.environ.get("SSL_CERT_FILE") or next(filter(os.path.exists, BUNDLES), None)
    if sys.platform != "linux" or bundle is None:
        context.load_default_certs()
        return
    context.load_verify_locations(capath=os.environ.get("SSL_CERT_DIR") or FOLDER)
    # A file that is not usable adds no CA. It must not stop a member that needs none of them.
    with suppress(OSError):
        context.load_verify_locations(bundle)
