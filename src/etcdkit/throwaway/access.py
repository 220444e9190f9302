"""Access of tests to a running etcd: get clients, let leases expire, delete everything."""

# It loads asyncio.
__lazy_modules__ = ["etcdkit.client.aio.client"]

from abc import ABC, abstractmethod
from contextlib import suppress
from dataclasses import replace
from typing import Final, Protocol

from etcdkit.base.errors import Compacted, LeaseNotFound
from etcdkit.client.aio.client import AsyncClient
from etcdkit.client.options import TIMEOUT_SECONDS_DEFAULT
from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.sync.client import Client
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.throwaway.target import Target

ROOT: Final = "root"
_ROOT: Final = ROOT.encode()
# Only ends a compaction or a defragmentation that hangs.
FREE_SECONDS: Final = 60.0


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

    def client(self, *, timeout: float | None = TIMEOUT_SECONDS_DEFAULT) -> Client:
        """Return a new client, which may do everything. Close it, or use it in a `with` statement."""
        return self.target.client(timeout=timeout)

    def async_client(self, *, timeout: float | None = TIMEOUT_SECONDS_DEFAULT) -> AsyncClient:
        """Return a new asynchronous client, which may do everything."""
        return self.target.async_client(timeout=timeout)

    def expire(self, lease: int | HasId) -> None:
        """Let a lease expire now: its keys are deleted, and its holder learns that it does not exist any more.

        The lease is revoked, which no client can tell from the end of its time.
        """
        with self.target.rpc_client() as client:
            client.lease.revoke(lease if isinstance(lease, int) else lease.id)

    def reset(self) -> None:
        """Delete all keys, leases, users, roles and alarms. Revisions go on, so a test must not expect certain ones."""
        with self.target.rpc_client() as client:
            had_alarms = bool(client.maintenance.disarm().alarms)  # first: with CORRUPT, nothing can be deleted
            delete_everything(client, keeps_root=bool(self.target.password))
            status = client.maintenance.status()
            if had_alarms or 0 < status.dbSizeQuota < 2 * status.dbSize:
                self._free_space(client)

    def _free_space(self, client: RpcClient) -> None:
        """Deleted keys still count for the quota, so the next test would raise NOSPACE again."""
        with suppress(Compacted):  # by the test itself
            client.kv.compact(client.kv.get(b"\0").header.revision, physical=True, timeout=FREE_SECONDS)
        for endpoint in self.target.endpoints:
            with replace(self.target, endpoints=[endpoint]).rpc_client() as member:
                member.kv.get(b"\0")  # it has applied the compaction
                member.maintenance.defragment(timeout=FREE_SECONDS)
        client.maintenance.disarm()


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
