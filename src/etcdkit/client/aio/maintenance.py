"""Maintenance of members by operators: status, history, space, alarms, snapshots, hashes, downgrades."""

# Only a snapshot needs them, and hashlib loads OpenSSL.
__lazy_modules__ = ["etcdkit.storage.bolt.v2_trailer", "hashlib", "pathlib"]

import hashlib
import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from etcdkit.base.disk.files import open_private
from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import FAILED_PRECONDITION, EtcdError, NotLeader
from etcdkit.client.aio.cluster import AsyncCluster
from etcdkit.client.aio.runtime import sync_file
from etcdkit.client.aio.scope import AsyncScope
from etcdkit.client.aio.store import AsyncStore, borrow_rpc
from etcdkit.client.core.attempts import leader_endpoints
from etcdkit.client.core.failure import explain
from etcdkit.client.durations import CallTimeout
from etcdkit.client.rpc import method
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.endpoint import choose_member_urls
from etcdkit.client.rpc.method import USE_DEFAULT, RpcTimeout
from etcdkit.client.values import Alarm, Status
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.storage.bolt.v2_trailer import lacks_withheld_store

# bbolt writes whole pages, so the size shows whether the SHA-256 of the data follows at the end.
SECTOR_BYTES: Final = 512
DIGEST_BYTES: Final = 32


async def download_snapshot(
    client: AsyncRpcClient,
    path: str | os.PathLike[str],
    open_timeout: RpcTimeout,
    on_part: Callable[[], None] = lambda: None,
) -> str:
    """Write a member's database to a file, check its SHA-256, and sync it. Return the member's storage version.

    Raise EtcdError or OSError; then there is no such file. `on_part` is called when the file is open, and for each
    part that arrives.
    """
    digest, tail, size, version = hashlib.sha256(), b"", 0, ""
    file = open(path, "wb", opener=open_private)
    try:
        with file:
            on_part()
            async for response in client.maintenance.snapshot(open_timeout):
                on_part()
                size += file.write(response.blob)
                version = response.version or version
                data = tail + response.blob
                digest.update(memoryview(data)[:-DIGEST_BYTES])
                tail = data[-DIGEST_BYTES:]
            if size % SECTOR_BYTES != DIGEST_BYTES:
                raise EtcdError(f"sha256 checksum not found [bytes: {size}]")
            if tail != digest.digest():
                raise EtcdError(f"expected sha256 {tail.hex()}, got {digest.hexdigest()}")
            await sync_file(file)
    except BaseException:
        os.unlink(path)
        raise
    return version


class AsyncMaintenance:
    """`client.maintenance`. `endpoint` selects the member; without it the next one in turn answers."""

    def __init__(self, client: AsyncStore) -> None:
        self._client = client

    def __repr__(self) -> str:
        return describe(self, client=self._client)

    async def status(self, endpoint: str = "", *, timeout: CallTimeout = USE_DEFAULT) -> Status:
        """Return what a member says of itself.

        ```python
        status = await client.maintenance.status()
        print(status.version, status.db_size)
        ```
        """
        response = await self._client.call(method.MAINTENANCE_STATUS, rpc.StatusRequest(), endpoint, timeout=timeout)
        return Status(
            response.header.member_id,
            response.version,
            response.dbSize,
            response.dbSizeInUse,
            response.leader,
            response.raftTerm,
            response.raftIndex,
            response.raftAppliedIndex,
            response.isLearner,
            tuple(response.errors),
        )

    async def compact(self, revision: int, *, physical: bool = False, timeout: CallTimeout = USE_DEFAULT) -> None:
        """Remove the history before `revision`; with `physical`, wait until the space is free.

        ```python
        revision = await client.put("price", "12")
        await client.maintenance.compact(revision)
        ```
        """
        request = rpc.CompactionRequest(revision=revision, physical=physical)
        await self._client.call(method.KV_COMPACT, request, timeout=timeout)

    async def defragment(self, endpoint: str, *, timeout: CallTimeout = USE_DEFAULT) -> None:
        """Give the free space of one member back to its file system. Until it is done, a Go member answers no request.

        ```python
        for member in await client.cluster.members():
            await client.maintenance.defragment(member.client_urls[0])
        ```
        """
        await self._client.call(method.MAINTENANCE_DEFRAGMENT, rpc.DefragmentRequest(), endpoint, timeout=timeout)

    async def hash_kv(self, endpoint: str = "", *, revision: int = 0, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Return a hash of the keys and their history up to a revision (0: the newest). Equal on all members.

        ```python
        for member in await client.cluster.members():
            print(member.name, await client.maintenance.hash_kv(member.client_urls[0]))
        ```
        """
        request = rpc.HashKVRequest(revision=revision)
        response = await self._client.call(method.MAINTENANCE_HASH_KV, request, endpoint, timeout=timeout)
        return response.hash

    async def alarms(self) -> list[Alarm]:
        """Return the raised alarms.

        ```python
        for alarm in await client.maintenance.alarms():
            print(alarm.name, alarm.member_id)
        ```
        """
        request = rpc.AlarmRequest(action=rpc.AlarmRequest.GET)
        response = await self._client.call(method.MAINTENANCE_ALARM, request)
        return [Alarm(alarm.memberID, rpc.AlarmType.Name(alarm.alarm)) for alarm in response.alarms]

    async def disarm(self) -> None:
        """Clear all alarms, after their cause is gone.

        ```python
        await client.maintenance.disarm()
        ```
        """
        try:
            await borrow_rpc(self._client).maintenance.disarm()
        except EtcdError as error:
            raise explain(error) from None

    async def move_leader(self, member_id: int) -> None:
        """Let another member lead. Only the leader can do that, so it is asked.

        If a follower answers at the leader's URL, the client's endpoints are tried in turn. So behind a load balancer
        that keeps each connection on one member, list the members' own addresses.

        ```python
        members = await client.cluster.members()
        await client.maintenance.move_leader(members[-1].id)
        ```
        """
        scope = AsyncScope(self._client)
        members = await AsyncCluster(scope).members()
        status = await AsyncMaintenance(scope).status()
        advertised = next((member.client_urls for member in members if member.id == status.leader_id), ())
        needs_tls = bool(scope.options.password) and scope.options.ssl_context is not None
        urls = choose_member_urls(advertised, needs_tls=needs_tls)
        request = rpc.MoveLeaderRequest(targetID=member_id)
        for endpoint in leader_endpoints(urls[0] if urls else "", len(members)):
            with suppress(NotLeader):
                await scope.call(method.MAINTENANCE_MOVE_LEADER, request, endpoint)
                return
        raise NotLeader

    async def save_snapshot(self, path: str | os.PathLike[str], *, allow_missing_v2: bool = False) -> None:
        """Write the database of a member to a new file, from which `etcdutl snapshot restore` makes a cluster.

        ```python
        await client.maintenance.save_snapshot("backup.db")
        ```

        The file has that name only when it is on disk, and its checksum is right. Others cannot read it: it holds all
        values, and the hashes of passwords.

        If only the v2 API has authentication, the member withholds its v2 keys and users. The file is then saved with
        the v3 data, and EtcdError is raised, unless you pass `allow_missing_v2`.
        """
        part = f"{os.fspath(path)}.part"
        try:
            await download_snapshot(borrow_rpc(self._client), part, USE_DEFAULT)
            is_incomplete = lacks_withheld_store(Path(part))
            os.replace(part, path)
        except EtcdError as error:
            raise explain(error) from None
        finally:
            with suppress(FileNotFoundError):
                os.unlink(part)
        if is_incomplete and not allow_missing_v2:
            raise EtcdError(
                f"the v3 data is saved in {os.fspath(path)}, but the member has withheld its v2 keys and users, which "
                "need a password. Enable v3 authentication, too. Or save them with `ETCDCTL_API=2 etcdctl backup`, and "
                "pass allow_missing_v2=True",
                FAILED_PRECONDITION,
            )

    # -- downgrades: each returns the version that the cluster has now

    async def validate_downgrade(self, version: str) -> str:
        """Check whether the cluster could go down to `version`, the minor version before its own. Raise EtcdError.

        ```python
        await client.maintenance.validate_downgrade("3.4")
        ```
        """
        return await self._downgrade(rpc.DowngradeRequest(action=rpc.DowngradeRequest.VALIDATE, version=version))

    async def enable_downgrade(self, version: str) -> str:
        """Prepare the cluster for members of `version`, which can then replace its own, one after the other.

        ```python
        await client.maintenance.enable_downgrade("3.4")
        ```
        """
        return await self._downgrade(rpc.DowngradeRequest(action=rpc.DowngradeRequest.ENABLE, version=version))

    async def cancel_downgrade(self) -> str:
        """Take back `enable_downgrade`.

        ```python
        await client.maintenance.cancel_downgrade()
        ```
        """
        return await self._downgrade(rpc.DowngradeRequest(action=rpc.DowngradeRequest.CANCEL))

    async def _downgrade(self, request: rpc.DowngradeRequest) -> str:
        response = await self._client.call(method.MAINTENANCE_DOWNGRADE, request)
        return response.version
