"""etcdctl auth enable | disable | status."""

from __future__ import annotations

from etcdkit.base.errors import RoleAlreadyExist, RootRoleNotExist
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import RpcClient
from etcdkit.pb import rpc_pb2 as rpc

ROOT = "root"


def run_enable(session: Session) -> None:
    """Enable authentication; first grant the role root to the user root if it does not have it."""
    _check_no_arguments(session, "enable")
    _enable(session.client())
    print("Authentication Enabled")


def _enable(client: RpcClient) -> None:
    try:
        client.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())
        return
    except RootRoleNotExist:
        pass
    try:
        client.call(method.ROLE_ADD, rpc.AuthRoleAddRequest(name=ROOT.encode()))
    except RoleAlreadyExist:
        pass  # the role exists already, only the grant is missing
    client.call(method.USER_GRANT_ROLE, rpc.AuthUserGrantRoleRequest(user=ROOT.encode(), role=ROOT.encode()))
    client.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())


def run_disable(session: Session) -> None:
    _check_no_arguments(session, "disable")
    session.client().call(method.AUTH_DISABLE, rpc.AuthDisableRequest())
    print("Authentication Disabled")


def run_status(session: Session) -> None:
    _check_no_arguments(session, "status")
    answer = session.client().call(method.AUTH_STATUS, rpc.AuthStatusRequest())
    session.printer().auth_status(answer)


def _check_no_arguments(session: Session, name: str) -> None:
    if session.words:
        raise Exit(BAD_ARGS, f"auth {name} command does not accept any arguments")
