"""Version check between two members, by major and minor version.

A peer's version must not be below the oldest cluster version that this member supports, nor this member's version below
the oldest that the peer supports. Upstream: rafthttp/util.go.
"""

import re
from collections.abc import Mapping
from typing import Final

from etcdkit.transport.peer.settings import PeerIdentity

# The version of a member that sends no version header.
VERSION_UNSAID: Final = "2.0.0"
_VERSION: Final = re.compile(r"(\d{1,9})\.(\d{1,9})\.\d{1,9}(?:[-+].*)?", re.ASCII)


class Incompatible(Exception):
    """The two versions are not compatible; the text says why."""


def parse_major_minor(version: str) -> tuple[int, int] | None:
    """Return (major, minor) of a semantic version, or None."""
    match = _VERSION.fullmatch(version)
    return (int(match[1]), int(match[2])) if match else None


def server_version(headers: Mapping[str, str]) -> str:
    return headers.get("x-server-version") or VERSION_UNSAID


def min_cluster_version(headers: Mapping[str, str]) -> str:
    return headers.get("x-min-cluster-version") or VERSION_UNSAID


def check_compatible(own: PeerIdentity, headers: Mapping[str, str]) -> None:
    """Raise Incompatible unless this member and the peer with these headers can be in one cluster."""
    name, theirs, their_minimum = (
        headers.get("x-server-from", ""),
        server_version(headers),
        min_cluster_version(headers),
    )
    remote, remote_minimum = parse_major_minor(theirs), parse_major_minor(their_minimum)
    local, local_minimum = parse_major_minor(own.server_version), parse_major_minor(own.min_cluster_version)
    assert local is not None and local_minimum is not None
    if remote is None or remote_minimum is None:
        raise Incompatible(f"remote version cannot be read: remote[{name}]={theirs}, minimum {their_minimum}")
    if remote < local_minimum:
        raise Incompatible(f"remote version is too low: remote[{name}]={theirs}, local={own.server_version}")
    if remote_minimum > local:
        raise Incompatible(f"local version is too low: remote[{name}]={theirs}, local={own.server_version}")
