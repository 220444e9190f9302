"""The flags that give a member its URLs, and a GET from one of them. The harness of the tests uses them, too."""

import http.client
import json
import ssl
from contextlib import closing
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

# For looking whether a member serves. The clients of a test or a scenario check its certificate.
UNVERIFIED: Final = ssl._create_unverified_context()


def member_flags(name: str, data_dir: Path, client_url: str, peer_url: str, initial_cluster: str) -> list[str]:
    """Return the flags that say who and where a member is. Without `initial_cluster` it has to discover its cluster."""
    return [
        f"--name={name}",
        f"--data-dir={data_dir}",
        f"--listen-client-urls={client_url}",
        f"--advertise-client-urls={client_url}",
        f"--listen-peer-urls={peer_url}",
        f"--initial-advertise-peer-urls={peer_url}",
        *([f"--initial-cluster={initial_cluster}"] if initial_cluster else []),
    ]


def read_page(url: str, context: ssl.SSLContext | None = UNVERIFIED, *, timeout: float) -> tuple[int, bytes]:
    """Return the status and the body of a GET, over a new connection."""
    parts = urlsplit(url)
    connection = (
        http.client.HTTPSConnection(parts.netloc, timeout=timeout, context=context)
        if parts.scheme == "https"
        else http.client.HTTPConnection(parts.netloc, timeout=timeout)
    )
    with closing(connection):
        connection.request("GET", parts.path)
        response = connection.getresponse()
        return response.status, response.read()


def is_healthy(url: str, context: ssl.SSLContext | None = UNVERIFIED, *, timeout: float) -> bool:
    """Return whether the member or proxy at `url` answers /health with true."""
    try:
        return bool(json.loads(read_page(f"{url}/health", context, timeout=timeout)[1]).get("health") == "true")
    except OSError, http.client.HTTPException, ValueError:
        return False
