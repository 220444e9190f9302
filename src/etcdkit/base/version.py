"""The release of etcdkit, and the version of etcd that it reports to clients, peers and operators, and on disk."""

from typing import Final

# Written only here. It must stay a literal: the build reads it for pyproject.toml without running this file.
RELEASE: Final = "2.0.0"
VERSION: Final = "3.5.37"
# The cluster version of such members, and what /version says before one is decided.
CLUSTER_VERSION: Final = "3.5.0"
CLUSTER_VERSION_UNKNOWN: Final = "not_decided"
# Printed as the git commit: this program is not built from a commit of etcd.
GIT_SHA: Final = "etcdkit"
# The oldest cluster version that this member can work with; it is sent to peers.
MIN_CLUSTER_VERSION: Final = "3.0.0"
