"""Feature gates: the switches of `--feature-gates=A=true,B=false`, of etcd 3.6 and 3.7. Each acts on one member only.

A gate is a second way to set a boolean field of Config. Most of these fields also have a flag of 3.5.

Upstream: pkg/featuregate, server/features.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from etcdkit.base.go.text import FALSE_TEXTS, TRUE_TEXTS, quote_text

ALPHA: Final = "ALPHA"
BETA: Final = "BETA"


@dataclass(frozen=True, slots=True)
class Gate:
    stage: str
    field: str  # Of Config; its default is the gate's.
    help: str


GATES: Final = frozendict(
    InitialCorruptCheck=Gate(
        ALPHA, "initial_corrupt_check", "Compare this member's data with its peers' before serving."
    ),
    CompactHashCheck=Gate(ALPHA, "compact_hash_check_enabled", "Compare the members' hashes after compactions."),
    LeaseCheckpoint=Gate(ALPHA, "enable_lease_checkpoint", "Replicate the remaining time of leases."),
    LeaseCheckpointPersist=Gate(ALPHA, "enable_lease_checkpoint_persist", "Keep that time on disk."),
    SetMemberLocalAddr=Gate(
        ALPHA,
        "set_member_local_addr",
        "Connect to peers from the first address in `--initial-advertise-peer-urls` that is an IP and not loopback.",
    ),
    PriorityRequest=Gate(
        ALPHA,
        "priority_request",
        "Admit the revocation of a lease while up to 10,000 committed entries are not applied, instead of 5,000.",
    ),
    StopGRPCServiceOnDefrag=Gate(
        ALPHA, "stop_grpc_service_on_defrag", "No effect: etcdkit keeps serving during defragmentation."
    ),
    TxnModeWriteWithSharedBuffer=Gate(
        BETA, "txn_mode_write_with_shared_buffer", "No effect: transactions always read the one live buffer."
    ),
    FastLeaseKeepAlive=Gate(BETA, "fast_lease_keep_alive", "No effect: it only tunes how etcd waits in a renewal."),
    FastFailover=Gate(
        BETA,
        "fast_failover",
        "Only in etcdkit. Retry writes that a leader change has lost, and replace a crashed or removed leader at once.",
    ),
    SelfRepair=Gate(
        BETA,
        "self_repair",
        "Only in etcdkit. Repair a corrupt store at startup, and hold back a member that has lost log entries.",
    ),
)
# Each sets all gates of its stage that are not named.
STAGE_GATES: Final = frozendict(AllAlpha=ALPHA, AllBeta=BETA)


def stage_of(name: str) -> str:
    return STAGE_GATES.get(name) or GATES[name].stage


def parse_gates(*texts: str) -> dict[str, bool]:
    """Return the gates that the texts set; a later text overrides an earlier one. Raise ValueError with etcd's text."""
    gates: dict[str, bool] = {}
    for text in texts:
        named = dict(_parse_pair(pair) for pair in text.split(",") if pair)
        for name, is_enabled in named.items():
            if name in STAGE_GATES:
                gates = {other: is_enabled for other in GATES if GATES[other].stage == STAGE_GATES[name]} | gates
            elif name not in GATES:
                raise ValueError(f"unrecognized feature gate: {name}")
        gates |= named
    return gates


def _parse_pair(pair: str) -> tuple[str, bool]:
    name, equals, value = (part.strip() for part in pair.partition("="))
    if not equals:
        raise ValueError(f"missing bool value for {name}")
    if value not in TRUE_TEXTS and value not in FALSE_TEXTS:
        quoted = quote_text(value)
        raise ValueError(f"invalid value of {name}={value}, err: strconv.ParseBool: parsing {quoted}: invalid syntax")
    return name, value in TRUE_TEXTS


def format_gates(gates: Mapping[str, bool]) -> str:
    return ",".join(f"{name}={str(gates[name]).lower()}" for name in sorted(gates))
