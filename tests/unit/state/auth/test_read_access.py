"""Who keeps the access of a stream. The streams themselves are in tests/unit/api/test_withdrawn_access.py."""

import base64
from contextlib import closing

import pytest

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.state.auth import AuthStore
from etcdkit.state.auth.read_access import ReadAccess
from etcdkit.state.auth.tokens import SimpleTokens
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import AuthInfo
from etcdkit.storage.backend.backend import Backend

ROOT = AuthInfo(b"root", 1)
NEW_PASSWORD = pb.AuthUserChangePasswordRequest(name=b"u", hashedPassword=base64.b64encode(b"new"))


@pytest.fixture
def auth(tmp_path):
    with closing(Backend.open(tmp_path)) as backend:
        store = AuthStore(backend, SimpleTokens(clock=float, choose=min))
        store.apply(kinds.AUTH_ROLE_ADD, pb.AuthRoleAddRequest(name=b"r"))
        store.apply(kinds.AUTH_ROLE_GRANT_PERMISSION, pb.AuthRoleGrantPermissionRequest(name=b"r", perm={"key": b"a"}))
        for user, role in ((b"root", b"root"), (b"u", b"r")):
            store.apply(kinds.AUTH_USER_ADD, pb.AuthUserAddRequest(name=user))
            store.apply(kinds.AUTH_USER_GRANT_ROLE, pb.AuthUserGrantRoleRequest(user=user, role=role))
        yield store


def open_stream(auth, keys, *, has_token):
    """Return the list that gets the stream's error."""
    errors = []
    access = ReadAccess(auth, lambda: AuthInfo(b"u", 1), lambda: [(key, b"") for key in keys], has_token=has_token)
    auth.open_streams.add(access.check, errors.append)
    return errors


def change(auth, kind, request=None):
    auth.apply(kind, request, ROOT)
    auth.open_streams.review()


def test_a_user_with_a_certificate_keeps_its_stream_when_authentication_is_turned_on(auth):
    permitted, partly_permitted = (open_stream(auth, keys, has_token=False) for keys in ([b"a"], [b"a", b"b"]))
    change(auth, kinds.AUTH_ENABLE)
    change(auth, kinds.AUTH_USER_CHANGE_PASSWORD, NEW_PASSWORD)
    assert (len(permitted), len(partly_permitted), len(auth.open_streams)) == (0, 1, 1)


@pytest.mark.parametrize("has_new_password", [False, True])
def test_changes_while_authentication_is_off_count_when_it_is_on_again(auth, has_new_password):
    change(auth, kinds.AUTH_ENABLE)
    keys = [b"a"]
    unchanged, widened = open_stream(auth, [b"a"], has_token=True), open_stream(auth, keys, has_token=True)
    auth.open_streams.review()
    change(auth, kinds.AUTH_DISABLE)
    keys.append(b"b")
    if has_new_password:
        change(auth, kinds.AUTH_USER_CHANGE_PASSWORD, NEW_PASSWORD)
    assert (unchanged, widened) == ([], [])
    change(auth, kinds.AUTH_ENABLE)
    assert (len(unchanged), len(widened)) == (has_new_password, 1)
