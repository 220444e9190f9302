"""Types for the kinds of numbers that must not be mixed, and the computation of etcd's ids."""

import hashlib
from collections.abc import Iterable
from typing import Final, NewType

MemberId = NewType("MemberId", int)
ClusterId = NewType("ClusterId", int)
Term = NewType("Term", int)
Index = NewType("Index", int)

NO_MEMBER: Final = MemberId(0)


def _first_eight_bytes(digest: bytes) -> int:
    return int.from_bytes(digest[:8], "big")


def compute_member_id(peer_urls: Iterable[str], cluster_token: str, unix_seconds: int | None = None) -> MemberId:
    """Return the id of a member: SHA-1 over its sorted peer URLs, the token and, if added at run time, the time.

    Upstream: membership.computeMemberId.
    """
    text = "".join(sorted(peer_urls)) + cluster_token
    if unix_seconds is not None:
        text += str(unix_seconds)
    return MemberId(_first_eight_bytes(hashlib.sha1(text.encode("utf-8", "surrogateescape")).digest()))


def compute_cluster_id(member_ids: Iterable[int]) -> ClusterId:
    """Return the id of a cluster that starts with these members. Upstream: RaftCluster.genID."""
    data = b"".join(member_id.to_bytes(8, "big") for member_id in sorted(member_ids))
    return ClusterId(_first_eight_bytes(hashlib.sha1(data).digest()))


def format_id(value: int) -> str:
    """Return an id as etcd prints it: lower hex without padding."""
    return f"{value:x}"
