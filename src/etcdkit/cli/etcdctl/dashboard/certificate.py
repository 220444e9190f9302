"""Finds the user that a client certificate names. The page needs the name to ask which keys the user may read."""

from pathlib import Path

from etcdkit.base.certificates.x509 import read_certificates


def find_certificate_user(path: str) -> str:
    """Return the common name of the first certificate in a file; empty if it cannot be read."""
    try:
        found = read_certificates(Path(path).read_bytes())
    except OSError:
        return ""
    return found[0].common_name if found else ""
