"""A token ends with its password, however the member learns of the change."""

import base64
import secrets
import time
from contextlib import closing

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.raft_internal_pb2 import InternalAuthenticateRequest
from etcdkit.state.auth import AuthStore
from etcdkit.state.auth.jwt_tokens import JwtTokens
from etcdkit.state.auth.tokens import SimpleTokens
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import AuthInfo
from etcdkit.storage.backend.backend import Backend

OLD, NEW = base64.b64encode(b"old hash"), base64.b64encode(b"new hash")
PASSWORD = kinds.AUTH_USER_CHANGE_PASSWORD, pb.AuthUserChangePasswordRequest(name=b"ops", hashedPassword=NEW)
DELETE = kinds.AUTH_USER_DELETE, pb.AuthUserDeleteRequest(name=b"ops")
ADD = kinds.AUTH_USER_ADD, pb.AuthUserAddRequest(name=b"ops", hashedPassword=NEW)
UNRELATED = kinds.AUTH_ROLE_ADD, pb.AuthRoleAddRequest(name=b"role")


@pytest.fixture
def backend(tmp_path):
    with closing(Backend.open(tmp_path)) as backend:
        store = AuthStore(backend)
        for name in (b"root", b"ops"):
            store.apply(kinds.AUTH_USER_ADD, pb.AuthUserAddRequest(name=name, hashedPassword=OLD))
            store.apply(kinds.AUTH_USER_GRANT_ROLE, pb.AuthUserGrantRoleRequest(user=name, role=b"root"))
        yield backend


def start(backend, kind):
    if kind == "simple":
        tokens = SimpleTokens(clock=lambda: 0.0, choose=secrets.choice)
    else:
        keys = {"signing_key": b"k" * 32, "verifying_key": b"k" * 32}
        tokens = JwtTokens(algorithm="HS256", ttl_seconds=3600, wall_seconds=time.time, log=silent_logger(), **keys)
    store = AuthStore(backend, tokens)
    apply(store, (kinds.AUTH_ENABLE, pb.AuthEnableRequest()))
    return store


def apply(store, *changes):
    for kind, request in changes:
        store.apply(kind, request, AuthInfo(b"root", store.revision))


def log_in(store, name, kind):
    if kind == "upstream's jwt":
        return store.tokens.assign(name, store.revision, b"", 1)
    request = InternalAuthenticateRequest(name=name, simple_token=store.tokens.make_prefix())
    return pb.AuthenticateResponse.FromString(store.apply(kinds.AUTHENTICATE, request, index=1)).token


@pytest.mark.parametrize("changes", [[PASSWORD], [DELETE], [DELETE, ADD]], ids=["password", "deleted", "added again"])
@pytest.mark.parametrize("way", ["log", "snapshot", "restart"])
@pytest.mark.parametrize("kind", ["simple", "jwt", "upstream's jwt"])
def test_only_the_tokens_of_the_changed_user_end(backend, kind, way, changes):
    store = start(backend, kind)
    ended, other = log_in(store, b"ops", kind), log_in(store, b"root", kind)
    assert store.find_token(ended).username == b"ops"

    apply(store if way == "log" else AuthStore(backend), *changes)
    if way == "snapshot":
        store.recover()
    elif way == "restart":
        store = start(backend, kind)

    assert store.find_token(ended) is None
    assert (store.find_token(other) is not None) == (way != "restart" or kind == "jwt")
    if changes != [DELETE]:
        new = log_in(store, b"ops", kind)
        apply(store, UNRELATED)
        assert store.find_token(new).username == b"ops"


def test_a_member_that_lags_accepts_the_jwt_of_a_new_password_after_it_has_caught_up(backend):
    lagging, leader = start(backend, "jwt"), start(backend, "jwt")
    apply(leader, PASSWORD)
    token = log_in(leader, b"ops", "jwt")

    assert lagging.find_token(token) is None
    assert lagging.pending_index(token) > 0, "so the call waits for a linearizable read"
    lagging.recover()
    assert lagging.find_token(token).username == b"ops"


def test_an_entry_that_another_member_accepted_with_an_old_jwt_is_applied(backend):
    store = start(backend, "jwt")
    old = store.find_token(log_in(store, b"ops", "jwt"))
    apply(store, PASSWORD)
    store.apply(*UNRELATED, old)

    assert store.revision == old.revision + 2
