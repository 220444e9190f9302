"""Rows of the simple and table formats, which have the same cells."""

__lazy_modules__ = ["etcdkit.pb"]

from collections.abc import Sequence
from typing import Final

from etcdkit.base.behavior import Behavior
from etcdkit.base.go.duration import format_nanoseconds
from etcdkit.base.go.text import human_bytes
from etcdkit.cli.common.printer.base import EndpointHash, EndpointHealth, EndpointStatus, SnapshotStatus
from etcdkit.pb import rpc_pb2 as rpc

MEMBER_HEADER: Final = ("ID", "Status", "Name", "Peer Addrs", "Client Addrs", "Is Learner")
HEALTH_HEADER: Final = ("endpoint", "health", "took", "error")
STATUS_HEADER: Final = (
    "endpoint",
    "ID",
    "version",
    "storage version",
    "db size",
    "in use",
    "percentage not in use",
    "quota",
    "is leader",
    "is learner",
    "raft term",
    "raft index",
    "raft applied index",
    "errors",
    "downgrade target version",
    "downgrade enabled",
)
HASH_HEADER: Final = ("endpoint", "hash", "hash revision")
SNAPSHOT_HEADER: Final = ("hash", "revision", "total keys", "total size", "version")

# The columns that only `Behavior.prints_storage_details` shows.
STATUS_DETAILS: Final = (
    "storage version",
    "in use",
    "percentage not in use",
    "quota",
    "downgrade target version",
    "downgrade enabled",
)

# The header and the rows.
type Cells = tuple[list[str], list[list[str]]]


def status_cells(found: Sequence[EndpointStatus], behavior: Behavior) -> Cells:
    return _select(STATUS_HEADER, [_status_row(item) for item in found], STATUS_DETAILS, behavior)


def hash_cells(found: Sequence[EndpointHash], behavior: Behavior) -> Cells:
    rows = [[item.endpoint, str(item.hash.hash), str(item.hash.hash_revision)] for item in found]
    return _select(HASH_HEADER, rows, ("hash revision",), behavior)


def snapshot_cells(status: SnapshotStatus, behavior: Behavior) -> Cells:
    size = human_bytes(status.total_bytes)
    row = [f"{status.hash:x}", str(status.revision), str(status.total_keys), size, status.version]
    return _select(SNAPSHOT_HEADER, [row], ("version",), behavior)


def _select(header: Sequence[str], rows: list[list[str]], details: Sequence[str], behavior: Behavior) -> Cells:
    shown = [at for at, title in enumerate(header) if behavior.prints_storage_details or title not in details]
    return [header[at] for at in shown], [[row[at] for at in shown] for row in rows]


def go_bool(value: bool) -> str:
    return "true" if value else "false"


def member_row(member: rpc.Member) -> list[str]:
    return [
        f"{member.ID:x}",
        "started" if member.name else "unstarted",
        member.name,
        ",".join(member.peerURLs),
        ",".join(member.clientURLs),
        go_bool(member.isLearner),
    ]


def health_row(found: EndpointHealth) -> list[str]:
    return [found.endpoint, go_bool(found.healthy), format_nanoseconds(found.took), found.error]


def _status_row(found: EndpointStatus) -> list[str]:
    status = found.status
    return [
        found.endpoint,
        f"{status.header.member_id:x}",
        status.version,
        status.storageVersion,
        human_bytes(status.dbSize),
        human_bytes(status.dbSizeInUse),
        f"{100 - status.dbSizeInUse * 100 // status.dbSize if status.dbSize else 0}%",
        human_bytes(status.dbSizeQuota),
        go_bool(status.leader == status.header.member_id),
        go_bool(status.isLearner),
        str(status.raftTerm),
        str(status.raftIndex),
        str(status.raftAppliedIndex),
        ", ".join(status.errors),
        status.downgradeInfo.targetVersion,
        go_bool(status.downgradeInfo.enabled),
    ]
