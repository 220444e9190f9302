"""Leases, locks and elections over gRPC."""

from typing import Final

from benchmarks.sweep.calls import put, read, wait_for_count
from benchmarks.sweep.row import Action, Case, Cost, Row, expect
from benchmarks.sweep.servers import Server, writable
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb import v3election_pb2, v3lock_pb2

POLL_SECONDS: Final = 0.001
EXPIRY_BATCH: Final = 50
EXPIRY_POLL_SECONDS: Final = 0.2
# Members raise a shorter one to this.
SHORT_TTL_SECONDS: Final = 2


def grant_and_revoke(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)

    def action() -> None:
        leases = grpc.grant(case.size)
        expect("number of leases", len(set(leases)), case.size)
        grpc.call_all("Lease/LeaseRevoke", [pb.LeaseRevokeRequest(ID=lease) for lease in leases])

    return action


def keep_alive(server: Server, case: Case, at_once: bool = False) -> Action:
    grpc = server.grpc(case)
    leases, stream = grpc.grant(case.size), grpc.open("Lease/LeaseKeepAlive")

    def action() -> None:
        for batch in [leases] if at_once else [[lease] for lease in leases]:
            for lease in batch:
                stream.write(pb.LeaseKeepAliveRequest(ID=lease).SerializeToString())
            answers = [pb.LeaseKeepAliveResponse.FromString(read(stream)) for _ in batch]
            expect("renewals", sorted(answer.ID for answer in answers if answer.TTL > 0), sorted(batch))

    return action


def list_keys(server: Server, case: Case) -> Action:
    grpc, expected = server.grpc(case), sorted(key for key, _ in case.fresh)
    (lease,) = grpc.grant(1)
    grpc.fill(case.fresh, case.shape.txn_puts, lease)
    request = pb.LeaseTimeToLiveRequest(ID=lease, keys=True)

    def action() -> None:
        for _ in range(10):
            answer = pb.LeaseTimeToLiveResponse.FromString(grpc.call("Lease/LeaseTimeToLive", request))
            expect("keys", sorted(answer.keys), expected)

    return action


def revoke_keys(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)
    (lease,) = grpc.grant(1)
    grpc.fill(case.fresh, case.shape.txn_puts, lease)

    def action() -> None:
        grpc.call("Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=lease))
        expect("keys", list(grpc.range(case.fresh[0][0]).kvs), [])

    return action


def expire(server: Server, case: Case) -> Action:
    grpc, pairs = server.grpc(case), case.fresh

    def action() -> None:
        # A few at a time, so that none expires before it has its key.
        for at in range(0, case.size, EXPIRY_BATCH):
            batch = pairs[at : at + EXPIRY_BATCH]
            leased = zip(batch, grpc.grant(len(batch), SHORT_TTL_SECONDS), strict=True)
            grpc.txn(pb.TxnRequest(success=[put(key, value, lease) for (key, value), lease in leased]))
        case.endings.append(lambda: wait_for_count(grpc, case.prefix, 0, EXPIRY_POLL_SECONDS))

    return action


def lock(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)
    name, leases = case.prefix + b"lock", grpc.grant(case.size)

    def action() -> None:
        calls = []
        for lease in leases:
            calls.append(grpc.begin("Lock/Lock", v3lock_pb2.LockRequest(name=name, lease=lease)))
            wait_for_count(grpc, name, len(calls), POLL_SECONDS)
        for call in calls:
            key = v3lock_pb2.LockResponse.FromString(read(call)).key
            grpc.call("Lock/Unlock", v3lock_pb2.UnlockRequest(key=key))
        grpc.expect_count(name, 0)

    return action


def campaign(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)
    name, leases = case.prefix + b"election", grpc.grant(case.size)

    def action() -> None:
        calls = []
        for lease in leases:
            calls.append(grpc.begin("Election/Campaign", v3election_pb2.CampaignRequest(name=name, lease=lease)))
            wait_for_count(grpc, name, len(calls), POLL_SECONDS)
        for call in calls:
            leader = v3election_pb2.CampaignResponse.FromString(read(call)).leader
            grpc.call("Election/Resign", v3election_pb2.ResignRequest(leader=leader))
        grpc.expect_count(name, 0)

    return action


ROWS: Final = (
    Row("grpc-lease-grant-revoke", 100, "leases", writable, grant_and_revoke, Cost.WRITES),
    Row("grpc-lease-keep-alive", 100, "leases", writable, keep_alive),
    Row("grpc-lease-keys", 1_000, "keys", writable, list_keys),
    Row("grpc-lease-revoke-keys", 1_000, "keys", writable, revoke_keys, Cost.WRITES),
    Row("grpc-lease-expiry", 50, "leases", writable, expire, Cost.WRITES),
    Row("grpc-lock", 5, "waiters", writable, lock, Cost.WRITES),
    Row("grpc-campaign", 5, "waiters", writable, campaign, Cost.WRITES),
)
