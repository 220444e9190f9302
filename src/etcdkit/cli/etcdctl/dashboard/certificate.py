"""Finds the user that a client certificate names. The page needs the name to ask which keys the user may read."""

from __future__ import annotations

from pathlib import Path


def find_certificate_user(path: str) -> str:
    """Return the common name of the first certificate in a file; empty if it cannot be read."""
    try:
        from cryptography import x509  # Only the extra `server` installs it.

        subject = x509.load_pem_x509_certificate(Path(path).read_bytes()).subject
    except ImportError, OSError, ValueError:
        return ""
    names = subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    return str(names[-1].value) if names else ""  # Go takes the last one.
