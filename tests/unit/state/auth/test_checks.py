"""Which keys a request asks for."""

from __future__ import annotations

import random
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from etcdkit.base.errors import EtcdError, PermissionDenied, UserEmpty
from etcdkit.client.rpc.request import operation
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.auth_pb2 import Permission, Role, User
from etcdkit.state.auth.records import AuthRecords
from etcdkit.state.mvcc.txn_plan import read_request
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import NO_AUTH_INFO, AuthInfo
from tests.unit.state.apply.machine import Machine, open_machine

USER = AuthInfo(b"u", 5)


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    """User u reads r, writes w and has both for b; lease 1 holds b, lease 2 holds x."""
    with open_machine(tmp_path) as machine:
        for lease, key in ((1, b"b"), (2, b"x")):
            machine.apply(kinds.LEASE_GRANT, pb.LeaseGrantRequest(ID=lease, TTL=600))
            machine.apply(kinds.PUT, pb.PutRequest(key=key, lease=lease))
        records = AuthRecords(machine.backend)
        permissions = [Permission(key=key, permType=kind) for key, kind in ((b"b", 2), (b"r", 0), (b"w", 1))]  # type: ignore[arg-type]
        records.put_role(Role(name=b"r", keyPermission=permissions))
        records.put_user(User(name=b"u", roles=[b"r"]))
        records.put_user(User(name=b"root", roles=[b"root"]))
        records.put_revision(5)
        machine.applier.auth.recover()
        machine.apply(kinds.AUTH_ENABLE, pb.AuthEnableRequest())
        yield machine


def refused(machine: Machine, kind: int, request: Any, auth_info: AuthInfo = USER) -> bool:
    try:
        machine.applier.permissions.check_request(kind, request, auth_info)
    except PermissionDenied:
        return True
    return False


def op(request: Any) -> pb.RequestOp:
    return operation(request) if request is not None else pb.RequestOp()


def txn(request: Any, **fields: Any) -> pb.TxnRequest:
    return pb.TxnRequest(success=[op(request)], **fields)


# (kind, request, whether it is refused)
CASES = [
    (kinds.PUT, pb.PutRequest(key=b"w"), False),
    (kinds.PUT, pb.PutRequest(key=b"r"), True),
    (kinds.PUT, pb.PutRequest(key=b"w", prev_kv=True), True),
    (kinds.PUT, pb.PutRequest(key=b"b", prev_kv=True), False),
    (kinds.PUT, pb.PutRequest(key=b"w", lease=1), False),
    (kinds.PUT, pb.PutRequest(key=b"w", lease=2), True),
    (kinds.PUT, pb.PutRequest(key=b"w", lease=9), False),
    (kinds.RANGE, pb.RangeRequest(key=b"r"), False),
    (kinds.RANGE, pb.RangeRequest(key=b"w"), True),
    (kinds.RANGE, pb.RangeRequest(key=b"r", range_end=b"\0"), True),
    (kinds.DELETE_RANGE, pb.DeleteRangeRequest(key=b"w"), False),
    (kinds.DELETE_RANGE, pb.DeleteRangeRequest(key=b"w", prev_kv=True), True),
    (kinds.DELETE_RANGE, pb.DeleteRangeRequest(key=b"w", range_end=b"z"), True),
    (kinds.LEASE_REVOKE, pb.LeaseRevokeRequest(ID=1), False),
    (kinds.LEASE_REVOKE, pb.LeaseRevokeRequest(ID=2), True),
    (kinds.LEASE_REVOKE, pb.LeaseRevokeRequest(ID=9), False),
    (kinds.LEASE_GRANT, pb.LeaseGrantRequest(ID=9), False),
]


@pytest.mark.parametrize(("kind", "request_", "expected"), CASES)
def test_each_kind(machine: Machine, kind: int, request_: Any, expected: bool) -> None:
    assert refused(machine, kind, request_) is expected
    assert not refused(machine, kind, request_, AuthInfo(b"root", 5))


@pytest.mark.parametrize(("kind", "request_", "expected"), [case for case in CASES if case[0] <= kinds.DELETE_RANGE])
@pytest.mark.parametrize("depth", [1, 2, 5])
def test_transactions_are_no_way_around(machine: Machine, kind: int, request_: Any, expected: bool, depth: int) -> None:
    """CVE-2026-33343 for nested ones, CVE-2026-44283 for the lease and prev_kv of puts."""
    request = txn(request_)
    for _ in range(depth - 1):
        request = txn(request)

    assert refused(machine, kinds.TXN, read_request(request)) is expected


def test_the_branch_not_taken_and_compares_count(machine: Machine) -> None:
    not_taken = pb.TxnRequest(failure=[op(pb.PutRequest(key=b"r"))])
    compares = pb.TxnRequest(compare=[pb.Compare(key=b"w")])
    ranges = pb.TxnRequest(compare=[pb.Compare(key=b"r", range_end=b"s")])
    for request in (not_taken, compares, ranges, txn(compares)):
        assert refused(machine, kinds.TXN, read_request(request))
    for request in (pb.TxnRequest(), txn(None), pb.TxnRequest(compare=[pb.Compare(key=b"r")])):
        assert not refused(machine, kinds.TXN, read_request(request))


def test_what_hangs_on_a_lease_is_for_who_may_read_it(machine: Machine) -> None:
    """CVE-2023-32082."""
    permissions, root = machine.applier.permissions, AuthInfo(b"root", 5)
    permissions.check_lease_view(1, USER)
    permissions.check_lease_view(9, USER)
    permissions.check_lease_view(2, root)
    permissions.check_lease_list(root)
    with pytest.raises(PermissionDenied):
        permissions.check_lease_view(2, USER)
    with pytest.raises(PermissionDenied):
        permissions.check_lease_list(USER)


def test_entries_are_checked_when_they_are_applied(machine: Machine) -> None:
    assert isinstance(machine.apply(kinds.PUT, pb.PutRequest(key=b"w")), UserEmpty)
    with pytest.raises(EtcdError):
        machine.applier.permissions.check_request(kinds.PUT, pb.PutRequest(key=b"w"), NO_AUTH_INFO)


@pytest.mark.parametrize("is_ours", [True, False])
def test_a_wide_nested_transaction_is_parsed_and_refused_in_slices(machine, is_ours):
    level = pb.TxnRequest(success=[op(pb.RangeRequest(key=b"r"))] * 60)
    request = pb.TxnRequest(success=[op(txn(pb.PutRequest(key=b"x"))), *[op(level)] * 60])
    entry = machine.entry(kinds.TXN, request, is_ours=is_ours)
    if is_ours:
        entry.request.auth_info = USER

    calls = 1
    while (outcome := machine.applier.apply_entry(entry)) is None:
        calls += 1

    assert calls > 3
    assert type(outcome[1]) is (PermissionDenied if is_ours else UserEmpty)
    assert machine.applier.consistent_index == entry.index


def grant_ranges(machine, *ranges):
    permissions = [Permission(key=key, range_end=end, permType=Permission.WRITE) for key, end in ranges]
    AuthRecords(machine.backend).put_role(Role(name=b"r", keyPermission=permissions))
    machine.backend.end_batch()
    machine.applier.auth.recover()


def test_a_lease_is_refused_exactly_if_one_of_its_keys_is(machine):
    grant_ranges(machine, (b"b", b"d"), (b"f", b""), (b"x", b"\0"))
    allowed, forbidden = [b"b", b"c", b"c\xff", b"f", b"x", b"z"], [b"\0", b"a", b"d", b"f\0"]
    dice = random.Random(1)
    for _ in range(2000):
        keys = machine.lessor.keys_of(1)
        assert refused(machine, kinds.LEASE_REVOKE, pb.LeaseRevokeRequest(ID=1)) == bool(set(keys) & set(forbidden))
        if len(keys) > dice.randrange(4):
            machine.lessor.detach(1, dice.choice(keys))
        else:
            machine.lessor.attach(1, dice.choice(allowed + forbidden))


def test_the_keys_of_a_lease_are_not_visited_if_one_grant_covers_them(machine):
    class Unvisited(set):
        def __iter__(self):
            raise AssertionError("the check visits all keys")

    grant_ranges(machine, (b"b", b"d"))
    put = pb.PutRequest(key=b"c", lease=1)
    for key in (b"a", b"c", b"z"):
        machine.lessor.attach(1, key)
    for key in (b"a", b"z"):
        machine.lessor.detach(1, key)
    assert not refused(machine, kinds.PUT, put)  # this one finds that the foreign keys have gone
    lease = machine.lessor.find(1)
    lease.keys = Unvisited(lease.keys)
    machine.lessor.detach(1, b"b")
    machine.lessor.attach(1, b"c2")

    assert not refused(machine, kinds.PUT, put)
