"""etcdctl defrag: frees unused space, one member after the other. If one fails, the others are still processed.

--data-dir first defragments the directory of a stopped member; then the endpoints follow, as in etcd 3.5.
--rolling is our own, and stops at the first failure: rolling_defrag.py.
"""

from __future__ import annotations

import time
from typing import Final

from etcdkit.base.duration import format_nanoseconds
from etcdkit.base.errors import EtcdError, PermissionDenied
from etcdkit.base.go_text import human_bytes
from etcdkit.base.ids import format_id
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.etcdctl.command.endpoint import HEALTH_KEY
from etcdkit.cli.etcdctl.command.member import chosen_endpoints
from etcdkit.cli.etcdctl.rolling_defrag import (
    MemberState,
    MinFree,
    choose_next,
    list_problems,
    parse_min_free,
)
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc.client import RpcClient
from etcdkit.pb import rpc_pb2 as rpc

# After a defragmentation, a member may need a moment, or the cluster an election.
HEALTHY_SECONDS: Final = 60.0
LOOK_SECONDS: Final = 0.5


def run(session: Session) -> None:
    if _wants_rolling(session):
        run_rolling(session)
        return
    data_dir = session.flags.string("data-dir")
    if data_dir:
        from etcdkit.cli.etcdutl.command.defrag import defragment

        session.print_error("Use `etcdutl defrag` instead. The --data-dir is going to be decomissioned in v3.6.\n\n")
        defragment(data_dir)
    failures = 0
    endpoints = chosen_endpoints(session)
    # All failures are logged as those of the first endpoint, because etcdctl uses one client for all.
    session.printer()
    for endpoint in endpoints:
        client = session.new_client([endpoint], named=session.endpoints[0])
        started = time.perf_counter_ns()
        try:
            client.maintenance.defragment()
        except EtcdError as error:
            took = _took_text(session, started, ".")
            session.print_error(f"Failed to defragment etcd member[{endpoint}]{took} ({error})\n")
            failures += 1
        else:
            print(f"Finished defragmenting etcd member[{endpoint}]{_took_text(session, started)}")
        client.close()
    if failures:
        raise Exit(ERROR)


def _took_text(session: Session, started: int, end: str = "") -> str:
    took = format_nanoseconds(time.perf_counter_ns() - started)
    return f". took {took}{end}" if session.behavior.prints_defrag_time else ""


def _wants_rolling(session: Session) -> bool:
    flags = session.flags
    if not flags.boolean("rolling"):
        if flags.boolean("disarm") or flags.is_given("min-free"):
            raise Exit(BAD_ARGS, "--min-free and --disarm need --rolling")
        return False
    if not flags.boolean("cluster") or flags.string("data-dir"):
        raise Exit(BAD_ARGS, "--rolling needs --cluster, and no --data-dir")
    return True


def run_rolling(session: Session) -> None:
    """Defragment all members of the cluster that have something to gain; stop if one is not healthy."""
    try:
        min_free = parse_min_free(session.flags.string("min-free"))
    except ValueError as error:
        raise Exit(BAD_ARGS, f"--min-free: {error}") from None
    done: set[int] = set()
    members = _check_members(session, 0.0)
    for learner in _list_learners(session):
        print(f"Skipped etcd member[{learner}]: a learner cannot be defragmented", flush=True)
    if _list_full(session):
        # Such a cluster takes no writes, and without them members do not report the space that a compaction gave free.
        min_free = MinFree(0, False)
    while (member := choose_next(members, done)) is not None:
        done.add(member.member_id)
        if _defragment(session, member, min_free):
            members = _check_members(session, HEALTHY_SECONDS)
    if session.flags.boolean("disarm"):
        _disarm(session)


def _defragment(session: Session, member: MemberState, min_free: MinFree) -> bool:
    """Defragment a member; return False if it has too little to gain."""
    if not min_free.is_reached(member):
        free, total = human_bytes(member.free_bytes), human_bytes(member.total_bytes)
        print(f"Skipped etcd member[{member.endpoint}]: only {free} of {total} are free", flush=True)
        return False
    client = session.new_client([member.endpoint])
    try:
        # No time limit: the member would go on after it, and the next one would begin at the same time.
        client.maintenance.defragment(timeout=None)
        after = client.maintenance.status().dbSize
    except EtcdError as error:
        raise Exit(ERROR, f"failed to defragment etcd member[{member.endpoint}], and stopped: {error}") from None
    finally:
        client.close()
    sizes = f"{human_bytes(member.total_bytes)} -> {human_bytes(after)}"
    print(f"Finished defragmenting etcd member[{member.endpoint}]: {sizes}", flush=True)
    return True


def _check_members(session: Session, patience_seconds: float) -> list[MemberState]:
    """Return all voters, when all are healthy. Raise Exit if that takes too long.

    Learners are no part of a majority, so their health does not matter here.
    """
    deadline = time.monotonic() + patience_seconds
    while True:
        try:
            found = [member for member in session.client().cluster.member_list().members if not member.isLearner]
            corrupt = {
                alarm.memberID for alarm in session.client().maintenance.alarms().alarms if alarm.alarm == rpc.CORRUPT
            }
            members = [_ask_member(session, member, member.ID in corrupt) for member in found]
            problems = list_problems(members)
        except EtcdError as error:
            problems = [f"no member answers: {error}"]
        if not problems:
            return members
        if time.monotonic() >= deadline:
            raise Exit(ERROR, f"not all members are healthy, so none is defragmented now: {'; '.join(problems)}")
        time.sleep(LOOK_SECONDS)


def _ask_member(session: Session, member: rpc.Member, is_corrupt: bool) -> MemberState:
    if not member.clientURLs:
        return MemberState(member.ID, format_id(member.ID), problem="has never started")
    endpoint = member.clientURLs[0]
    client = session.new_client([endpoint])
    problem = "has the alarm CORRUPT" if is_corrupt else ""
    try:
        status = client.maintenance.status()
        if not status.leader:
            problem = "has no leader"
        _read(client)
    except EtcdError as error:
        return MemberState(member.ID, endpoint, problem=f"does not answer: {error}")
    finally:
        client.close()
    is_leader = status.leader == member.ID
    return MemberState(member.ID, endpoint, is_leader, status.dbSize, status.dbSizeInUse, problem)


def _read(client: RpcClient) -> None:
    """Read a key. A member answers when it has applied what the cluster has agreed on."""
    try:
        client.kv.get(HEALTH_KEY)
    except PermissionDenied:
        pass


def _list_learners(session: Session) -> list[str]:
    """Return the endpoint of each learner, or its id if it has never started."""
    try:
        members = session.client().cluster.member_list().members
    except EtcdError as error:
        raise Exit(ERROR, f"failed to list members: {error}") from None
    return [next(iter(member.clientURLs), format_id(member.ID)) for member in members if member.isLearner]


def _list_full(session: Session) -> list[int]:
    """Return the members that have raised NOSPACE."""
    try:
        alarms = session.client().maintenance.alarms().alarms
    except EtcdError as error:
        raise Exit(ERROR, f"failed to list alarms: {error}") from None
    return [alarm.memberID for alarm in alarms if alarm.alarm == rpc.NOSPACE]


def _disarm(session: Session) -> None:
    """Disarm NOSPACE, and no other alarm."""
    for member_id in _list_full(session):
        try:
            session.client().maintenance.disarm(member_id, rpc.NOSPACE)
        except EtcdError as error:
            raise Exit(ERROR, f"failed to disarm NOSPACE: {error}") from None
        print(f"Disarmed NOSPACE of member {format_id(member_id)}")
