"""The usual TLS settings of a client. Imported only if TLS is used: loading `ssl` takes a large part of a short run."""

from __future__ import annotations

import ssl


def default_context(ca: str = "") -> ssl.SSLContext:
    """Return a context that trusts the authorities in the file `ca`, or those of the system. Raise OSError."""
    context = ssl.create_default_context(cafile=ca or None)
    # With each version of Python the same certificates are accepted, which are those that Go accepts. From 3.13 on,
    # key identifiers would have to be in them. Before, an intermediate authority could not be the one that is trusted.
    context.verify_flags &= ~ssl.VerifyFlags.VERIFY_X509_STRICT
    context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    return context
