"""etcdctl endpoint health | status | hashkv: asks each member separately, even if others fail."""

__lazy_modules__ = ["concurrent.futures"]

import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from typing import Final, NamedTuple

from etcdkit.base.errors import EtcdError, PermissionDenied
from etcdkit.cli.common.exits import ERROR, Exit
from etcdkit.cli.common.printer.base import EndpointHash, EndpointHealth, EndpointStatus
from etcdkit.cli.etcdctl.command.advertised import (
    AskedUrl,
    check_reached,
    choose_targets,
    choose_voters,
    describe_absence,
)
from etcdkit.cli.etcdctl.session import Session

# The health check reads this key linearizably; whether it exists does not matter.
HEALTH_KEY: Final = b"health"
# A learner is asked so often whether it has caught up.
FOLLOW_PAUSE_SECONDS: Final = 0.05
_ALARM_NAMES: Final = {1: "NOSPACE", 2: "CORRUPT"}


class _Check(NamedTuple):
    target: AskedUrl
    health: EndpointHealth
    member_id: int  # of the member that has answered; 0 unless it is healthy


def run_health(session: Session) -> None:
    targets = choose_targets(session)
    printer = session.printer()
    found = _check_members(session, targets)
    printer.endpoint_health(found)
    printer.flush()
    if not all(health.healthy for health in found):
        raise Exit(ERROR, "unhealthy cluster")


def run_status(session: Session) -> None:
    targets = choose_targets(session)
    printer = session.printer()
    found, responders = [], []
    failed = False
    for target in targets:
        client = session.member_client(target.url, named=session.endpoints[0])
        try:
            status = client.maintenance.status()
        except EtcdError as error:
            session.print_error(f"Failed to get the status of endpoint {target.url} ({error})\n")
            failed = True
        else:
            found.append(EndpointStatus(target.url, status))
            responders.append((target, status.header.member_id))
        client.close()
    printer.endpoint_status(found)
    printer.flush()
    if failed:
        raise Exit(ERROR)
    check_reached(responders)


def run_hash_kv(session: Session) -> None:
    targets = choose_voters(session, "a learner gives no hash")
    printer = session.printer()
    found, responders = [], []
    last_error: EtcdError | None = None
    for target in targets:
        client = session.member_client(target.url, named=session.endpoints[0])
        try:
            hashed = client.maintenance.hash_kv(session.flags.integer("rev"))
        except EtcdError as error:
            session.print_error(f"Failed to get the hash of endpoint {target.url} ({error})\n")
            last_error = error
        else:
            found.append(EndpointHash(target.url, hashed))
            responders.append((target, hashed.header.member_id))
        client.close()
    printer.endpoint_hash_kv(found)
    printer.flush()
    if last_error is not None:
        raise Exit(ERROR, str(last_error))
    check_reached(responders)


def _check_members(session: Session, targets: Sequence[AskedUrl]) -> list[EndpointHealth]:
    """Return the health at each URL. It is bad if the member that advertises the URL was reached nowhere."""
    checks = _check_all(session, [target for target in targets if not target.is_learner])
    checks += [_check_learner(session, target) for target in targets if target.is_learner]
    reached = {check.member_id for check in checks}
    if any(describe_absence(check.target, check.member_id, reached) for check in checks):
        # The given endpoints may be the members' own addresses.
        reached |= {check.member_id for check in _check_all(session, [AskedUrl(url) for url in session.endpoints])}
    for target, health, member_id in checks:
        if absence := describe_absence(target, member_id, reached):
            health.healthy, health.error = False, absence
    return [check.health for check in checks]


def _check_all(session: Session, targets: Sequence[AskedUrl]) -> list[_Check]:
    """Check all URLs at the same time; return the results in the order of arrival."""
    if len(targets) == 1:
        return [_check(session, targets[0])]
    session.ask_secrets()  # Only the main thread can ask.
    with ThreadPoolExecutor(max_workers=max(len(targets), 1)) as pool:
        return [done.result() for done in as_completed([pool.submit(_check, session, each) for each in targets])]


def _check(session: Session, target: AskedUrl) -> _Check:
    endpoint, member_id = target.url, 0
    try:
        client = session.new_client([endpoint], iso_time=False)
    except Exit as failure:
        if not isinstance(failure.__context__, EtcdError):  # A wrong flag, and no failed login.
            raise
        return _Check(target, EndpointHealth(endpoint, False, 0, str(failure)), member_id)
    started = time.perf_counter_ns()
    error_text = ""
    try:
        client.kv.get(HEALTH_KEY)
    except PermissionDenied:
        # A permission error also proves that the member works.
        pass
    except EtcdError as error:
        error_text = str(error)
    took = time.perf_counter_ns() - started
    if not error_text:
        try:
            response = client.maintenance.alarms()
        except EtcdError:
            error_text = "Unable to fetch the alarm list"
        else:
            if raised := response.alarms:
                names = "".join(f"{_ALARM_NAMES.get(alarm.alarm, 'UNKNOWN')} " for alarm in raised)
                error_text = f"Active Alarm(s): {names}"
            else:
                member_id = response.header.member_id
    client.close()
    return _Check(target, EndpointHealth(endpoint, not error_text, took, error_text), member_id)


def _check_learner(session: Session, target: AskedUrl) -> _Check:
    """A learner serves no linearizable read. It is healthy if it applies a new commit within the timeout."""
    started, member_id, error_text = time.perf_counter_ns(), 0, ""
    voters, learner = session.client().maintenance, session.member_client(target.url)
    try:
        before = learner.maintenance.status().raftAppliedIndex
        voters.alarms()  # an entry of the log, also in an idle cluster
        goal, deadline = max(voters.status().raftIndex, before + 1), time.monotonic() + session.command_seconds
        while (status := learner.maintenance.status()).raftAppliedIndex < goal and time.monotonic() < deadline:
            time.sleep(FOLLOW_PAUSE_SECONDS)
    except EtcdError as error:
        error_text = str(error)
    else:
        if status.raftAppliedIndex < goal:
            error_text = "the learner does not follow the voters, or is far behind: run `etcdctl doctor`"
        else:
            member_id = status.header.member_id
    learner.close()
    took = time.perf_counter_ns() - started
    return _Check(target, EndpointHealth(target.url, not error_text, took, error_text), member_id)
