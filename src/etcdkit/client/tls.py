"""The usual TLS settings of a client. Imported only if TLS is used: loading `ssl` takes a large part of a short run."""

from __future__ import annotations

import ssl
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

from etcdkit.base.pem import normalized_file


def default_context(ca: str = "", *, verify: bool = True) -> ssl.SSLContext:
    """Return a context that trusts the authorities in the file `ca`, or those of the system. Raise OSError."""
    with _naming(ca), normalized_file(ca) if ca else nullcontext() as path:
        context = ssl.create_default_context(cafile=path)
    # With each version of Python the same certificates are accepted, which are those that Go accepts. From 3.13 on,
    # key identifiers would have to be in them. Before, an intermediate authority could not be the one that is trusted.
    context.verify_flags &= ~ssl.VerifyFlags.VERIFY_X509_STRICT
    context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    return context


def load_certificate(context: ssl.SSLContext, cert: str, key: str, password: str | bytes | None = None) -> None:
    """Load the client's certificate; without `key`, the key is in the same file. Raise OSError.

    Without `password`, OpenSSL asks for that of an encrypted key: on the terminal, or else on standard input.
    """
    with _naming(cert, key), normalized_file(cert) as cert_path, normalized_file(key or cert) as key_path:
        try:
            context.load_cert_chain(cert_path, key_path, password)
        except OSError as error:
            with open(key_path, "rb") as file:
                if b"ENCRYPTED" not in file.read() or getattr(error, "reason", None) == "KEY_VALUES_MISMATCH":
                    raise
            raise OSError(f"{key or cert} is protected by a password, which is missing or wrong") from None


@contextmanager
def _naming(*paths: str) -> Iterator[None]:
    """Add the names of the files to an error of OpenSSL, which has none."""
    try:
        yield
    except ssl.SSLError as error:
        error.strerror = f"{error.strerror} ({', '.join(str(path) for path in paths if path)})"
        raise
