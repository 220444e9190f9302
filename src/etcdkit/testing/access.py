"""Access of tests to a running etcd: get clients, let leases expire, delete everything."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Final, Protocol

from etcdkit.base.errors import LeaseNotFound
from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import RpcClient
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.testing.target import Target

if TYPE_CHECKING:
    from etcdkit.client.aio.client import AsyncClient
    from etcdkit.client.sync.client import Client


ROOT: Final = "root"
_ROOT: Final = ROOT.encode()


class HasId(Protocol):
    """A lease as an object of a client."""

    @property
    def id(self) -> int: ...


class Access(ABC):
    """A running etcd."""

    @property
    @abstractmethod
    def target(self) -> Target:
        """Where it is reached, and as whom."""

    @property
    def ca(self) -> str:
        """The file with the authority that clients must trust; empty without TLS."""
        return self.target.ca

    def client(self) -> Client:
        """Return a new client, which may do everything. Close it, or use it in a `with` statement."""
        return self.target.client()

    def async_client(self) -> AsyncClient:
        """Return a new asynchronous client, which may do everything."""
        return self.target.async_client()

    def expire(self, lease: int | HasId) -> None:
        """Let a lease expire now: its keys are deleted, and its holder learns that it does not exist any more.

        The lease is revoked, which no client can tell from the end of its time.
        """
        with self.target.rpc_client() as client:
            client.lease.revoke(lease if isinstance(lease, int) else lease.id)

    def reset(self) -> None:
        """Delete all keys, leases, users and roles. Revisions go on, so a test must not expect certain ones."""
        with self.target.rpc_client() as client:
            delete_everything(client, keeps_root=bool(self.target.password))


def delete_everything(client: RpcClient, *, keeps_root: bool) -> None:
    """Delete all keys, leases, users and roles. With `keeps_root`, the user and the role root stay."""
    for lease in client.lease.leases().leases:
        try:
            client.lease.revoke(lease.ID)
        except LeaseNotFound:
            pass  # it has expired meanwhile
    client.kv.delete(b"", prefix=True)
    kept = {_ROOT} if keeps_root else set()
    for user in client.call(method.USER_LIST, rpc.AuthUserListRequest()).users:
        if user not in kept:
            client.call(method.USER_DELETE, rpc.AuthUserDeleteRequest(name=user))
    for role in client.call(method.ROLE_LIST, rpc.AuthRoleListRequest()).roles:
        if role not in kept:
            client.call(method.ROLE_DELETE, rpc.AuthRoleDeleteRequest(role=role))


def enable_authentication(client: RpcClient, password: str) -> None:
    """Create the user root, who may do everything, and refuse all others from now on."""
    client.call(method.USER_ADD, rpc.AuthUserAddRequest(name=_ROOT, password=password.encode()))
    client.call(method.ROLE_ADD, rpc.AuthRoleAddRequest(name=_ROOT))
    client.call(method.USER_GRANT_ROLE, rpc.AuthUserGrantRoleRequest(user=_ROOT, role=_ROOT))
    client.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())
