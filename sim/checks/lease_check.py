"""Checks what clients may expect of leases, with virtual time.

    kept       a lease whose grant or renewal was confirmed lives at least its TTL from the moment the client asked
    ended      once the revocation was confirmed, no renewal is
    known      a renewal or a query finds no lease only if the lease was revoked, or its time was up

The clocks of members differ, so the TTL is measured by the fastest one allowed. A leader that was replaced may renew
for an election timeout more, by the slowest clock: see server.leases.leadership_check. The next leader makes up for
that with its own election timeout, which may be the shorter one. So does the member that confirms a revocation. With
equal clocks and timeouts, which the guarantees assume, nothing is allowed for.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from sim.workloads.requests import OK, ClientOperation, LeaseCall, LeaseGrant, LeaseRevoke, Renew

NOT_FOUND: Final = ("error", "LeaseNotFound")


def check_leases(
    operations: Sequence[ClientOperation],
    expired_at: Mapping[int, float],
    *,
    skew: float,
    election_seconds: Sequence[float] = (1.0,),
) -> list[str]:
    """Return the faults.

    `expired_at`: when a leader ended a lease, by its id. `skew`: how much faster or slower than virtual time a clock
    may be. `election_seconds`: the timeouts of the members.
    """

    def find_end(promise: ClientOperation) -> float:
        return promise.asked_at + find_shortest_life(promise.response[1], skew, election_seconds)

    confirmed = [operation for operation in operations if operation.outcome == OK and operation.response[0] != "error"]
    revocations = {op.request.lease: op for op in confirmed if isinstance(op.request, LeaseRevoke)}
    faults: list[str] = []
    for operation in confirmed:
        request = operation.request
        if not isinstance(request, Renew | LeaseGrant):
            continue
        end = revocations.get(request.lease)
        if isinstance(request, Renew) and end is not None and (end.returned or 0) < operation.invoked:
            if operation.asked_at >= end.answered_at + find_timeout_difference(skew, election_seconds):
                faults.append(f"renewed after its end: {operation}")
        time, expected = expired_at.get(request.lease), find_end(operation)
        if time is not None and time < expected:
            faults.append(f"expired at {time:.3f} instead of {expected:.3f} or later: {operation}")
    return faults + _find_forgotten(operations, confirmed, find_end)


def _find_forgotten(
    operations: Sequence[ClientOperation],
    confirmed: Sequence[ClientOperation],
    find_end: Callable[[ClientOperation], float],
) -> list[str]:
    """Return the renewals that were refused although the time of the lease was not over."""
    asked = {op.request.lease for op in operations if isinstance(op.request, LeaseRevoke)}
    faults = []
    for operation in operations:
        request = operation.request
        if not isinstance(request, LeaseCall) or request.lease in asked or operation.response != NOT_FOUND:
            continue
        ends = [
            find_end(known)
            for known in confirmed
            if isinstance(known.request, Renew | LeaseGrant)
            and known.request.lease == request.lease
            and (known.returned or 0) < operation.invoked
        ]
        if ends and operation.answered_at < max(ends):
            faults.append(f"refused before {max(ends):.3f}: {operation}")
    return faults


def find_timeout_difference(skew: float, election_seconds: Sequence[float]) -> float:
    """Return by how much virtual time the election timeouts of two members can differ."""
    return max(election_seconds) / (1 - skew) - min(election_seconds) / (1 + skew)


def find_shortest_life(ttl: int, skew: float, election_seconds: Sequence[float]) -> float:
    late_renewal = (ttl + min(election_seconds)) / (1 + skew) - max(election_seconds) / (1 - skew)
    return min(ttl / (1 + skew), late_renewal)
