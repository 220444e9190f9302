"""The CAs of the host, which count if no CA file is named.

OpenSSL's default depends on the build of Python: conda-forge's trusts only a list of its own. It would miss a CA that
the operator has added to the host, and trust one that was removed. So on Linux the host's list is read, as upstream.

Upstream: Go's crypto/x509/root_linux.go.
"""

import os
import ssl
import sys
from contextlib import suppress
from functools import lru_cache
from typing import Final

from etcdkit.base.certificates.pem import PEM_BYTES_MAX, read_blocks

BUNDLES: Final = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/pki/tls/cacert.pem",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/cert.pem",
)
FOLDERS: Final = ("/etc/ssl/certs", "/etc/pki/tls/certs")


def load_host_cas(context: ssl.SSLContext) -> None:
    """SSL_CERT_FILE and SSL_CERT_DIR name other places."""
    paths = _list_files() if sys.platform == "linux" else []
    if not paths:
        context.load_default_certs()
    # What is not usable adds no CA. It must not hide the others, nor stop a member that needs none of them.
    contents = []
    for path in paths:
        with suppress(OSError), open(path, "rb") as file:
            contents.append(file.read(PEM_BYTES_MAX))
    # Most files are listed twice: under their name, and under their hash.
    for block in _find_blocks(tuple(dict.fromkeys(contents))):
        with suppress(ssl.SSLError):
            context.load_verify_locations(cadata=block)


@lru_cache(maxsize=1)  # Each new client needs it, and the files rarely change.
def _find_blocks(contents: tuple[bytes, ...]) -> tuple[str, ...]:
    """Keep the order: of CAs with one name and no key ids, OpenSSL tries only the first."""
    blocks = (block for content in contents for block in read_blocks(content))
    # As in Go, a block with header fields is no certificate.
    return tuple(dict.fromkeys(block.decode() for block in blocks if block and b":" not in block))


def _list_files() -> list[str]:
    """Return the bundle, and each file of the folders. OpenSSL itself would find only those with a hash as name."""
    named_bundle, named_folders = os.environ.get("SSL_CERT_FILE"), os.environ.get("SSL_CERT_DIR")
    paths = [named_bundle] if named_bundle else [path for path in BUNDLES if os.path.exists(path)][:1]
    for folder in named_folders.split(":") if named_folders else FOLDERS:
        with suppress(OSError), os.scandir(folder) as entries:
            paths += filter(os.path.isfile, sorted(entry.path for entry in entries))
    return paths
