"""Which keys a request asks for."""

import random
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from sortedcontainers import SortedList

from etcdkit.base.errors import AuthOldRevision, EtcdError, PermissionDenied, UserEmpty
from etcdkit.client.rpc.request import operation
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.auth_pb2 import Permission, Role, User
from etcdkit.state.auth.records import AuthRecords
from etcdkit.state.auth.store import AuthStore
from etcdkit.state.mvcc.txn_plan import read_request
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import NO_AUTH_INFO, AuthInfo
from tests.support.storage.machine import Machine, open_machine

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


def test_a_large_lease_is_refused_exactly_if_one_of_its_keys_is(machine):
    grant_ranges(machine, (b"b", b"d"), (b"f", b""), (b"h", b"i"), (b"x", b"\0"))
    revoke = pb.LeaseRevokeRequest(ID=1)
    machine.lessor.attach(1, b"f")
    for number in range(150):
        machine.lessor.attach(1, b"%c%d" % (b"chx"[number % 3], number))
        for forbidden in (b"\0", b"a", b"d", b"f\0", b"i", b"w\xff"):
            assert not refused(machine, kinds.LEASE_REVOKE, revoke)
            machine.lessor.attach(1, forbidden)
            machine.lessor.attach(1, forbidden)
            assert refused(machine, kinds.LEASE_REVOKE, revoke)
            machine.lessor.detach(1, forbidden)


@pytest.mark.parametrize(("folders", "is_refused"), [(b"b", False), (b"bdf", False), (b"bdz", True)])
def test_a_check_visits_a_few_keys_of_a_lease_for_each_grant(machine, folders, is_refused):
    visited = []

    class Counting(SortedList):
        def irange(self, *bounds):
            for key in super().irange(*bounds):
                visited.append(key)
                yield key

        __iter__ = irange

    grant_ranges(machine, (b"b", b"c"), (b"d", b"e"), (b"f", b"g"))
    machine.lessor.find(1).keys = Counting(b"%c%d" % (folder, number) for folder in folders for number in range(1000))

    assert refused(machine, kinds.PUT, pb.PutRequest(key=b"b", lease=1)) == is_refused
    assert 0 < len(visited) < 50 * len(folders)


def test_a_change_of_others_keeps_the_permissions_of_a_user(machine):
    auth, root = machine.applier.auth, AuthInfo(b"root", 5)
    grants = auth.grants_of(USER)
    auth.apply(kinds.AUTH_ROLE_ADD, pb.AuthRoleAddRequest(name=b"new"), root)
    auth.apply(kinds.AUTH_USER_GRANT_ROLE, pb.AuthUserGrantRoleRequest(user=b"root", role=b"new"), root)
    auth.apply(kinds.AUTH_ROLE_DELETE, pb.AuthRoleDeleteRequest(role=b"new"), root)
    machine.backend.end_batch()

    assert auth.grants_of(AuthInfo(b"u", auth.revision)) is grants
    with pytest.raises(AuthOldRevision):
        auth.grants_of(USER)


def random_change(dice):
    user, role, key = dice.choice([b"u", b"v"]), dice.choice([b"r", b"s", b"root"]), dice.choice([b"b", b"w"])
    permission = Permission(key=key, permType=dice.randrange(3))
    additions = [
        (kinds.AUTH_USER_ADD, pb.AuthUserAddRequest(name=user)),
        (kinds.AUTH_USER_GRANT_ROLE, pb.AuthUserGrantRoleRequest(user=user, role=role)),
        (kinds.AUTH_ROLE_ADD, pb.AuthRoleAddRequest(name=role)),
        (kinds.AUTH_ROLE_GRANT_PERMISSION, pb.AuthRoleGrantPermissionRequest(name=role, perm=permission)),
    ]
    removals = [
        (kinds.AUTH_USER_DELETE, pb.AuthUserDeleteRequest(name=user)),
        (kinds.AUTH_USER_REVOKE_ROLE, pb.AuthUserRevokeRoleRequest(name=user, role=role)),
        (kinds.AUTH_ROLE_DELETE, pb.AuthRoleDeleteRequest(role=role)),
        (kinds.AUTH_ROLE_REVOKE_PERMISSION, pb.AuthRoleRevokePermissionRequest(role=role, key=key)),
    ]
    return dice.choice(2 * additions + removals)


def error_of(function, *arguments):
    try:
        function(*arguments)
    except EtcdError as error:
        return type(error)
    return None


def decisions(auth):
    for name in (b"u", b"v"):
        user = AuthInfo(name, auth.revision)
        yield error_of(auth.check_admin, user)
        for key in (b"b", b"w"):
            yield error_of(auth.check_read, user, key, b""), error_of(auth.check_write, user, key, b"")


def test_cached_permissions_equal_those_of_a_restarted_member(machine):
    auth, dice = machine.applier.auth, random.Random(1)
    for _ in range(1500):
        error_of(auth.apply, *random_change(dice), auth.own_auth_info)
        machine.backend.end_batch()

        assert list(decisions(auth)) == list(decisions(AuthStore(machine.backend)))
