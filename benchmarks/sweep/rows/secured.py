"""TLS and authentication."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial
from typing import Final

from benchmarks.secured import PASSWORD, ROOT, USER, over_tls
from benchmarks.sweep.calls import Grpc, pairs_of
from benchmarks.sweep.row import Action, Case, Cost, Row, expect, repeated
from benchmarks.sweep.rows import reads
from benchmarks.sweep.servers import Server, new_filled, writable
from benchmarks.sweep.shapes import prefix_end
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.auth_pb2 import Permission

LOGINS: Final = 2


def with_tls(case: Case) -> Server:
    return case.lab.share(("tls", case.side, case.size), lambda: new_filled(case, over_tls(case.lab.new_folder())))


def with_roles(case: Case) -> Server:
    """Return a member whose calls come from a user with a role for each key."""
    return case.lab.share(("roles", case.side, case.size), lambda: _new_with_roles(case))


@contextmanager
def _new_with_roles(case: Case) -> Iterator[Server]:
    with new_filled(case) as server, closing(Grpc(server.address)) as grpc:
        grpc.call_all("Auth/UserAdd", [pb.AuthUserAddRequest(name=name, password=PASSWORD) for name in (ROOT, USER)])
        grpc.call("Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user=ROOT, role=ROOT))
        keys = [key for key, _ in case.stored]
        _add_roles(grpc, keys)
        grpc.call_all("Auth/UserGrantRole", [pb.AuthUserGrantRoleRequest(user=USER, role=key) for key in keys])
        grpc.call("Auth/AuthEnable", pb.AuthEnableRequest())
        yield replace(server, access=replace(server.access, token=_log_in(grpc)))


def _add_roles(grpc: Grpc, keys: list[bytes]) -> None:
    """Add a role for each key, with the key as its name."""
    grpc.call_all("Auth/RoleAdd", [pb.AuthRoleAddRequest(name=key) for key in keys])
    permissions = [Permission(permType=Permission.READWRITE, key=key, range_end=prefix_end(key)) for key in keys]
    grants = [pb.AuthRoleGrantPermissionRequest(name=one.key, perm=one) for one in permissions]
    grpc.call_all("Auth/RoleGrantPermission", grants)


def _log_in(grpc: Grpc) -> bytes:
    answer = grpc.call("Auth/Authenticate", pb.AuthenticateRequest(name=USER, password=PASSWORD))
    return pb.AuthenticateResponse.FromString(answer).token


def auth_status(server: Server, case: Case) -> Action:
    grpc = server.grpc(case)

    def action() -> None:
        answer = pb.AuthStatusResponse.FromString(grpc.call("Auth/AuthStatus", pb.AuthStatusRequest()))
        expect("state of authentication", answer.enabled, False)

    return repeated(case.size, action)


def connect(server: Server, case: Case) -> Action:
    key, value = case.stored[0]

    def action() -> None:
        with closing(Grpc(server.address, server.access)) as grpc:
            expect("value", pairs_of(grpc.range(key).kvs), [(key, value)])

    return repeated(case.size, action)


def log_in(server: Server, case: Case) -> Action:
    grpc = case.stack.enter_context(closing(Grpc(server.address)))
    return repeated(LOGINS, lambda: expect("presence of a token", bool(_log_in(grpc)), True))


def add_roles(server: Server, case: Case) -> Action:
    grpc, keys = server.grpc(case), [key for key, _ in case.fresh]

    def action() -> None:
        _add_roles(grpc, keys)
        role = pb.AuthRoleGetResponse.FromString(grpc.call("Auth/RoleGet", pb.AuthRoleGetRequest(role=keys[-1])))
        expect("permissions", [one.key for one in role.perm], keys[-1:])

    return action


ROWS: Final = (
    Row("tls-handshake", 10, "connections", with_tls, connect),
    Row("tls-get", reads.KEYS, "keys", with_tls, reads.get),
    Row("tls-range", reads.KEYS, "keys", with_tls, reads.whole),
    Row("auth-get", 10, "roles", with_roles, reads.get),
    Row("auth-get-concurrent", 10, "roles", with_roles, partial(reads.get, at_once=50)),
    Row("auth-login", 10, "roles", with_roles, log_in),
    Row("auth-status", 20, "requests", writable, auth_status),
    Row("auth-add-roles", 20, "roles", writable, add_roles, Cost.WRITES),
)
