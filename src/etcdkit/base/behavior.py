"""The differences between etcd 3.5, 3.6 and 3.7: one table, with a row for each version.

A member or a command behaves as one of these versions (`--behave-as`), and keeps it while it runs. Code asks the row
about one difference (`behavior.has_v2_api`) and never compares versions.

The defaults of the fields are the row of 3.5. Each later row lists what its version changed.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final

from etcdkit.base.version import VERSION

# The value of --behave-as that follows the data directory, else the cluster that is joined.
AUTO: Final = "auto"


@dataclass(frozen=True, slots=True, kw_only=True)
class Behavior:
    """What etcd of one minor version does, where the versions differ."""

    name: str = "3.5"
    version: str = VERSION  # reported to clients and peers

    # The cluster and its files
    has_v2_api: bool = True

    # Flags and their defaults

    # What clients see

    # Output of etcdctl and etcdutl

    @property
    def cluster_version(self) -> str:
        """The version of a cluster of such members, like 3.5.0."""
        return f"{self.name}.0"


V3_5: Final = Behavior()

V3_6: Final = replace(
    V3_5,
    name="3.6",
    version="3.6.14",
    # The cluster and its files
    has_v2_api=False,
    # Flags and their defaults
    # What clients see
    # Output of etcdctl and etcdutl
)

V3_7: Final = replace(
    V3_6,
    name="3.7",
    version="3.7.1",
    # The cluster and its files
    # Flags and their defaults
    # What clients see
    # Output of etcdctl and etcdutl
)

# By name, the oldest first.
BEHAVIORS: Final = {behavior.name: behavior for behavior in (V3_5, V3_6, V3_7)}
BEHAVE_AS_CHOICES: Final = (AUTO, *BEHAVIORS)
