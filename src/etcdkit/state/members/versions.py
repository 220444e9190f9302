"""The cluster version: the version that all members support, and the check for a member that is too old.

    cluster version   major.minor of the oldest member, kept as "3.5.0"
    downgrade         a client allowed the cluster to go one minor version back: "" or the target, like "3.4.0"

A member older than the cluster version, or than the target of a downgrade, would not understand what the others write,
so it refuses to start. A newer one starts, also during a downgrade, as from etcd 3.6 on.

Upstream: server/etcdserver/api/membership/downgrade.go.
"""

import re
from typing import Final, NamedTuple

from etcdkit.base.behavior import BEHAVIORS, V3_5, Behavior
from etcdkit.base.invariant import StorageError

# The version of a new cluster until all members have reported theirs. Upstream: version.MinClusterVersion.
CLUSTER_VERSION_MIN: Final = "3.0.0"

# Pre-release and build metadata (3.6.0-alpha.0, 3.5.33+git) are ignored in comparisons.
_SEMVER: Final = re.compile(r"(\d{1,9})\.(\d{1,9})\.(\d{1,9})(?:[-+][0-9A-Za-z.+-]*)?", re.ASCII)


class MinorVersion(NamedTuple):
    """The part of a version that decides whether members are compatible."""

    major: int
    minor: int

    def __str__(self) -> str:
        """As it is shown: 3.5."""
        return f"{self.major}.{self.minor}"

    @property
    def full(self) -> str:
        """As it is stored: 3.5.0."""
        return f"{self.major}.{self.minor}.0"


def parse_version(text: str) -> MinorVersion:
    """Return major and minor of `text`. Raise ValueError if it is not a version."""
    match = _SEMVER.fullmatch(text)
    if match is None:
        raise ValueError(f"{text} is not in dotted-tri format")
    return MinorVersion(int(match[1]), int(match[2]))


def is_decided(cluster_version: str) -> bool:
    """Return whether a cluster version comes from the versions of all members."""
    return cluster_version not in ("", CLUSTER_VERSION_MIN)


def behavior_of(version: str) -> Behavior:
    """Return the newest row of the table that is not above `version`; that of 3.5 for an older one and for ""."""
    limit = parse_version(version or CLUSTER_VERSION_MIN)
    return next((row for row in reversed(BEHAVIORS.values()) if parse_version(row.version) <= limit), V3_5)


def is_valid_change(*, current: MinorVersion, decided: MinorVersion, downgrade_target: str) -> bool:
    """Return whether the cluster version may become `decided`: up within a major, down only by a downgrade."""
    if decided.major == current.major and decided > current:
        return True
    if not downgrade_target:
        return False
    return decided == parse_version(downgrade_target) == (current.major, current.minor - 1)


def check_local_version(local: str, *, cluster: str, downgrade_target: str) -> None:
    """Raise StorageError if a member of version `local` may not take part in the cluster."""
    own = parse_version(local)
    if downgrade_target:
        if own < parse_version(downgrade_target):
            raise StorageError(
                "invalid downgrade; server version is not allowed to join when downgrade is enabled "
                f"(current-server-version: {local}, target-cluster-version: {downgrade_target}). "
                + _advise(downgrade_target)
            )
    elif cluster and own < parse_version(cluster):
        raise StorageError(
            "invalid downgrade; server version is lower than determined cluster version "
            f"(current-server-version: {local}, determined-cluster-version: {parse_version(cluster)}). "
            + _advise(cluster)
        )


def _advise(needed: str) -> str:
    """Return what to do about a member that is older than `needed`."""
    name = str(parse_version(needed))
    if name not in BEHAVIORS:
        return f"This program has no version {name}: downgrade the cluster with etcd {name} first"
    return (
        f"Start the member again with --behave-as=auto or --behave-as={name}. "
        "To lower the cluster's version, run `etcdctl downgrade enable VERSION` while all members are up"
    )
