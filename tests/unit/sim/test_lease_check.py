"""What clients may expect of leases: histories that are accepted, and ones that are refused."""

from collections.abc import Sequence

from sim.checks.lease_check import NOT_FOUND, check_leases
from sim.workloads.requests import OK, ClientOperation, LeaseGrant, LeaseRevoke, Renew, Request, Response

GRANTED: Response = ("granted", 5)
RENEWED: Response = ("renewed", 5)


def make_history(*steps: tuple[float, Request, Response]) -> list[ClientOperation]:
    """Return operations, each asked at its time and answered a tenth of a second later."""
    history = []
    for number, (time, request, response) in enumerate(steps, 1):
        operation = ClientOperation(number, 0, request, int(time * 1000), asked_at=time)
        operation.answered_at = time + 0.1
        history.append(operation.finish(int(time * 1000) + 100, OK, 0, response))
    return history


def check(history: Sequence[ClientOperation], *, expired_at: float | None = None, skew: float = 0.0) -> list[str]:
    """Check the history of lease 1; the leader ended it at `expired_at`."""
    return check_leases(history, {} if expired_at is None else {1: expired_at}, skew=skew)


def test_a_lease_may_expire_after_its_time() -> None:
    history = make_history((1.0, LeaseGrant(1, 5), GRANTED), (3.0, Renew(1), RENEWED))
    assert check(history, expired_at=8.1) == []
    assert check(history) == []


def test_a_lease_may_not_expire_early() -> None:
    granted = make_history((1.0, LeaseGrant(1, 5), GRANTED))
    renewed = make_history((1.0, LeaseGrant(1, 5), GRANTED), (3.0, Renew(1), RENEWED))
    assert "expired at 5.900" in check(granted, expired_at=5.9)[0]
    assert "instead of 8.000" in check(renewed, expired_at=7.9)[0]


def test_a_fast_clock_ends_leases_earlier() -> None:
    granted = make_history((1.0, LeaseGrant(1, 5), GRANTED))
    assert check(granted, expired_at=5.5) and check(granted, expired_at=5.5, skew=0.2) == []
    assert check(granted, expired_at=4.0, skew=0.2)


def test_a_revoked_lease_is_not_renewed() -> None:
    grant, revoke = (1.0, LeaseGrant(1, 5), GRANTED), (2.0, LeaseRevoke(1), ("ok",))
    assert check(make_history(grant, revoke, (3.0, Renew(1), NOT_FOUND))) == []
    assert "renewed after its end" in check(make_history(grant, revoke, (3.0, Renew(1), RENEWED)))[0]
    # Both were on their way at the same time: either may have come first.
    assert check(make_history(grant, revoke, (2.05, Renew(1), RENEWED))) == []


def test_a_renewal_is_refused_only_after_the_end_of_the_lease() -> None:
    grant = (1.0, LeaseGrant(1, 5), GRANTED)
    assert "refused before 6.000" in check(make_history(grant, (3.0, Renew(1), NOT_FOUND)))[0]
    assert check(make_history(grant, (6.5, Renew(1), NOT_FOUND))) == []
    assert check(make_history((3.0, Renew(1), NOT_FOUND))) == []
