"""Settings of the peer transport: this member's identity for other members, and all timeouts."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.base.version import MIN_CLUSTER_VERSION, VERSION
from etcdkit.storage.native_format import NATIVE_FORMAT

# In every request: the format in which the sender reads snapshots, besides bbolt.
FORMAT_HEADER: Final = "x-etcdkit-store-format"

# etcd's rafthttp.ConnReadTimeout, `--raft-read-timeout`.
READ_TIMEOUT_SECONDS: Final = 5.0
WRITE_TIMEOUT_SECONDS: Final = 5.0
REDIAL_SECONDS: Final = 0.1
# One second and a default election timeout (etcd's peerDialTimeout). It is for TCP alone: TLS has its own 10 s.
DIAL_TIMEOUT_SECONDS: Final = 2.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Timeouts:
    """All timeouts of the transport, in seconds."""

    read_seconds: float = READ_TIMEOUT_SECONDS
    write_seconds: float = WRITE_TIMEOUT_SECONDS
    redial_seconds: float = REDIAL_SECONDS
    dial_seconds: float = DIAL_TIMEOUT_SECONDS

    @property
    def answer_seconds(self) -> float:
        """How long a response may take to begin; etcd has no limit.

        Without TLS this includes the time in the peer's accept queue, so by default it is as long as a handshake.
        """
        return 2 * self.read_seconds

    @property
    def link_heartbeat_seconds(self) -> float:
        """How often an idle stream sends a heartbeat: three times before the reader's timeout."""
        return self._patience_seconds / 3

    @property
    def idle_seconds(self) -> float:
        """How long an idle connection is kept: shorter than the other side's timeout."""
        return self._patience_seconds * 0.8

    @property
    def probe_seconds(self) -> float:
        """How often a peer is probed: before its idle connection is closed, or each probe would need a handshake."""
        return self._patience_seconds * 0.7

    @property
    def _patience_seconds(self) -> float:
        """The other side's read timeout: it may be the default there, even if --raft-read-timeout is longer here."""
        return min(self.read_seconds, READ_TIMEOUT_SECONDS)


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerIdentity:
    """This member, as described in the headers of each of its requests."""

    member_id: int
    cluster_id: int
    peer_urls: Sequence[str]
    server_version: str = VERSION
    min_cluster_version: str = MIN_CLUSTER_VERSION

    def headers(self) -> list[tuple[str, str]]:
        """Return the headers that identify this member, spelled as Go spells them. Upstream: rafthttp/util.go."""
        return [
            ("X-Server-From", format_id(self.member_id)),
            ("X-Server-Version", self.server_version),
            ("X-Min-Cluster-Version", self.min_cluster_version),
            ("X-Etcd-Cluster-Id", format_id(self.cluster_id)),
            ("X-Peerurls", ",".join(self.peer_urls)),
            (FORMAT_HEADER, NATIVE_FORMAT),
        ]
