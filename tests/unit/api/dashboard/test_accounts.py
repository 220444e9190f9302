import pytest

from etcdkit.api.dashboard import accounts
from etcdkit.api.dashboard.access import list_access, log_in
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.api.dashboard.operations import CHANGES, READS
from etcdkit.base.errors import EtcdError, PermissionDenied
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.api.dashboard.one_member import fields, with_member

OPERATIONS = [each for each in (*READS.values(), *CHANGES.values()) if each.__module__ == accounts.__name__]


def test_permissions_are_stored_as_asked_and_revoked_as_listed(tmp_path):
    async def permissions(calls):
        return (await list_access(calls, fields()))["roles"][0]["permissions"]

    async def scenario(calls):
        await accounts.add_role(calls, fields(role="app"))
        for asked, key, end in (
            ({"key": b"/a/", "is_prefix": True}, b"/a/", b"/a0"),
            ({"key": b"a\xff", "is_prefix": True}, b"a\xff", b"b"),
            ({"is_prefix": True}, b"\0", b"\0"),
            ({"key": b"k"}, b"k", b""),
            ({"key": b"a", "end": b"m"}, b"a", b"m"),
            ({"key": b"a", "end": b"\0"}, b"a", b"\0"),
        ):
            stored = {"key": encode(key), "end": encode(end)}
            for read, write in ((True, False), (True, True), (False, True)):
                await accounts.grant_permission(calls, fields(role="app", read=read, write=write, **asked))
                assert await permissions(calls) == [{**stored, "read": read, "write": write}]
            await accounts.revoke_permission(calls, Fields({"role": "app", **stored}))
            assert await permissions(calls) == []

    with_member(tmp_path, scenario)


def test_bad_requests_change_nothing(tmp_path):
    async def scenario(calls):
        await accounts.add_role(calls, fields(role="app"))
        before = await list_access(calls, fields())
        for operation, given, reason in (
            (accounts.add_user, {"password": "p"}, "name must not be empty"),
            (accounts.add_user, {"name": "a"}, "password must not be empty"),
            (accounts.add_user, {"name": "a", "password": "p", "no_password": True}, "cannot have a password"),
            (accounts.add_role, {}, "already exists"),
            (accounts.grant_permission, {"read": True}, "needs a key"),
            (accounts.grant_permission, {"key": b"a"}, "reading or writing"),
            (accounts.grant_permission, {"key": b"m", "end": b"a", "read": True}, "must come after"),
            (accounts.grant_permission, {"key": b"a", "end": b"m", "is_prefix": True, "read": True}, "not both"),
        ):
            with pytest.raises(EtcdError, match=reason):
                await operation(calls, fields(role="app", **given))
        assert await list_access(calls, fields()) == before

    with_member(tmp_path, scenario)


def test_only_root_changes_users_and_roles(tmp_path):
    assert len(OPERATIONS) == 9 and not set(OPERATIONS) & set(READS.values()), "a read-only page refuses them all"

    async def scenario(calls):
        for name in ("root", "alice"):
            await accounts.add_user(calls, fields(name=name, password="old"))
        await accounts.add_user(calls, fields(name="machine", no_password=True))
        await accounts.grant_role(calls, fields(name="root", role="root"))
        await accounts.change_password(calls, fields(name="alice", password=" né w "))
        await calls.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())
        for name, password in (("alice", "old"), ("machine", "")):
            with pytest.raises(EtcdError, match="authentication failed"):
                await log_in(calls, fields(name=name, password=password))
        calls._token = (await log_in(calls, fields(name="alice", password=" né w ")))["token"].encode()
        for operation in OPERATIONS:
            with pytest.raises(EtcdError, match=PermissionDenied.text):
                await operation(calls, fields(name="alice", password="p", role="root", key=b"k", read=True))

    with_member(tmp_path, scenario)
