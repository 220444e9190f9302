"""etcdctl auth enable | disable | status."""

__lazy_modules__ = ["concurrent.futures", "etcdkit.admin.doctor.probes"]

from concurrent.futures import ThreadPoolExecutor
from itertools import compress

from etcdkit.admin.doctor.probes import is_peer_port_open
from etcdkit.base.errors import PermissionDenied, RoleAlreadyExist, RootRoleNotExist, UserEmpty
from etcdkit.base.go.urls import is_local
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import RpcClient
from etcdkit.pb import rpc_pb2 as rpc

ROOT = "root"


def run_enable(session: Session) -> None:
    """Enable authentication; first grant the role root to the user root if it does not have it."""
    _check_no_arguments(session, "enable")
    client = session.client()
    peer_urls = _list_peer_urls(client)  # Afterwards, that may need a login.
    _enable(client)
    print("Authentication Enabled", flush=True)
    if peer_urls:
        _warn_of_open_ports(session, peer_urls)


def _list_peer_urls(client: RpcClient) -> list[str]:
    """Return those beyond loopback."""
    try:
        members = client.cluster.member_list(linearizable=False).members
    except PermissionDenied, UserEmpty:  # It is enabled already, and the next call says who may do that.
        return []
    return [url for member in members for url in member.peerURLs if not is_local(url)]


def _warn_of_open_ports(session: Session, peer_urls: list[str]) -> None:
    with ThreadPoolExecutor(len(peer_urls)) as pool:
        are_open = pool.map(lambda url: is_peer_port_open(url, session.dial_seconds), peer_urls)
    if urls := list(compress(peer_urls, are_open)):
        session.warn(
            f"the peer port stays open at {', '.join(urls)}: anyone who reaches it can read and change all data "
            "without a password. Start the members with --peer-client-cert-auth, or, behind a firewall, with "
            "--trust-peer-network"
        )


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
    response = session.client().call(method.AUTH_STATUS, rpc.AuthStatusRequest())
    session.printer().auth_status(response)


def _check_no_arguments(session: Session, name: str) -> None:
    if session.words:
        raise Exit(BAD_ARGS, f"auth {name} command does not accept any arguments")
