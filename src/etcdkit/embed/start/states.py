"""What a member shows on its peer port before Raft runs, and what a starting member knows of a peer."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum, StrEnum, auto

from etcdkit.state.members import Member


class PeerState(StrEnum):
    """The values are part of the protocol. Only NO_DATA proves that a peer has no data: silence never does."""

    NO_DATA = "no-data"
    RESTORED = "restored"  # it has not served since, and waits for its peers
    RESTORED_ALONE = "restored-alone"  # the same, and it is about to be the only member
    STARTING = "starting"  # it checks or repairs its files
    HAS_DATA = "has-data"  # Raft runs. Upstream does not wait, so this is its only answer
    SILENT = "silent"


class Silence(Enum):
    """Why a peer counts as SILENT."""

    NO_RESPONSE = auto()
    NO_MEMBER_LIST = auto()
    NO_CLUSTER_ID = auto()


class QuorumRead(Enum):
    """The result of a linearizable read through a peer."""

    CONFIRMED = auto()
    UNSUPPORTED = auto()  # by etcd 3.4
    FAILED = auto()


@dataclass(frozen=True, slots=True)
class Notice:
    """What a waiting member shows."""

    state: PeerState
    cluster_id: int = 0
    fields: Mapping[str, str] = frozendict()  # its peers get them as `PeerAnswer.fields`
    pages: Mapping[str, object] = frozendict()  # JSON by path, for the requests of --auto-join and self-repair


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerAnswer:
    """The answer at one peer URL."""

    url: str
    state: PeerState
    why: str = ""  # it has sent no members
    silence: Silence | None = None
    cluster_id: int = 0
    members: tuple[Member, ...] = ()  # as far as it has applied the log, sorted by ID
    fields: Mapping[str, str] | None = None  # of its `Notice`, or of its restore; None from release 2.0

    def find_member(self, member_id: int) -> Member | None:
        return next((member for member in self.members if member.id == member_id), None)
