"""The client of a cluster.

    async with AsyncClient("10.0.0.1:2379,10.0.0.2:2379", namespace="shop/") as client:
        await client.put("price", "12")
        price = await client.get("price")

It connects with the first request. A request that failed is repeated on another member if that cannot do harm: reads
always, writes only if they were certainly not sent.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import TYPE_CHECKING

from google.protobuf.message import Message

from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.auth import AsyncAuth
from etcdkit.client.aio.cluster import AsyncCluster
from etcdkit.client.aio.lease import AsyncLease
from etcdkit.client.aio.lock import AsyncElection, AsyncLock
from etcdkit.client.aio.maintenance import AsyncMaintenance
from etcdkit.client.aio.mirror import AsyncMirror
from etcdkit.client.aio.runtime import AsyncConnections
from etcdkit.client.aio.txn import AsyncTxn
from etcdkit.client.aio.watch import AsyncWatch
from etcdkit.client.errors import explain
from etcdkit.client.operations import lease_id
from etcdkit.client.options import TIMEOUT_SECONDS_DEFAULT, make_options
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import Answer, Method
from etcdkit.client.rpc.request import compare, txn_request, watch_request
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.values import KeyValue
from etcdkit.pb import rpc_pb2 as rpc

if TYPE_CHECKING:
    from etcdkit.client.rpc.aio import AsyncRpcClient
    from etcdkit.client.rpc.aio_watch import AsyncWatcher

PAGE_KEYS = 1_000


class AsyncClient:
    """All members of one cluster. Keys and values are text (sent as UTF-8) or bytes; what comes back is bytes."""

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        user: Text = "",
        password: Text = "",
        ca: str = "",
        cert: str = "",
        key: str = "",
        namespace: Text = "",
        timeout: float | None = TIMEOUT_SECONDS_DEFAULT,
    ) -> None:
        """`endpoints`: `host:port`, several with commas or as a sequence. Without them etcdctl's variables are read
        (ETCDCTL_ENDPOINTS, ETCDCTL_USER, ETCDCTL_CACERT ...), and 127.0.0.1:2379 is the default.

        `ca`, `cert`, `key`: PEM files for TLS. `namespace` is put before all keys, and is not shown. `timeout`: seconds
        for each request with all its repetitions; None: no limit.
        """
        options = make_options(
            endpoints, user=user, password=password, ca=ca, cert=cert, key=key, namespace=namespace, timeout=timeout
        )
        self.space = options.space
        self._connections = AsyncConnections(options)
        self.cluster = AsyncCluster(self)
        self.maintenance = AsyncMaintenance(self)
        self.auth = AsyncAuth(self)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.close()

    async def close(self) -> None:
        """End all watches, and close the connections. A later request opens them again.

        ```python
        await client.close()
        ```
        """
        await self._connections.close()

    # -- keys

    async def get(self, key: Text, *, revision: int = 0, serializable: bool = False) -> KeyValue | None:
        """Return a key, or None if it does not exist.

        ```python
        found = await client.get("price")
        print(found.text if found else "no price yet")
        ```

        `revision`: as it was then. `serializable`: any member answers from what it has, which is faster and may be old.
        """
        request = rpc.RangeRequest(key=self.space.key(key), revision=revision, serializable=serializable)
        answer = await self.call(method.KV_RANGE, request)
        return self.space.kv(answer.kvs[0]) if answer.kvs else None

    async def scan(
        self, prefix: Text = "", *, revision: int = 0, keys_only: bool = False, page: int = PAGE_KEYS
    ) -> AsyncIterator[KeyValue]:
        """Yield all keys that begin with `prefix`, in their order, as they were at one revision.

        ```python
        async for found in client.scan("users/"):
            print(found.name, found.text)
        ```

        They are read in pages of so many keys. Raise Compacted if the revision is removed meanwhile.
        """
        async for answer in self._pages(prefix, revision, keys_only, page):
            for kv in answer.kvs:
                yield self.space.kv(kv)

    async def read_all(self, prefix: Text = "") -> tuple[int, list[KeyValue]]:
        """Return a revision, and all keys that begin with `prefix` as they were then: a watch can continue after it.

        ```python
        revision, settings = await client.read_all("config/")
        changes = client.watch(prefix="config/", since=revision + 1)
        ```
        """
        revision = 0
        found: list[KeyValue] = []
        async for answer in self._pages(prefix, 0, False, PAGE_KEYS):
            revision = revision or answer.header.revision
            found += map(self.space.kv, answer.kvs)
        return revision, found

    async def count(self, prefix: Text = "") -> int:
        """Return how many keys begin with `prefix`.

        ```python
        workers = await client.count("workers/")
        ```
        """
        first, end = self.space.prefix(prefix)
        answer = await self.call(method.KV_RANGE, rpc.RangeRequest(key=first, range_end=end, count_only=True))
        return answer.count

    async def put(self, key: Text, value: Text, *, lease: AsyncLease | int = 0) -> int:
        """Write a key; return the revision of the write.

        ```python
        revision = await client.put("price", "12")
        ```
        """
        request = rpc.PutRequest(key=self.space.key(key), value=to_bytes(value), lease=lease_id(lease))
        answer = await self.call(method.KV_PUT, request)
        return answer.header.revision

    async def put_new(self, key: Text, value: Text, *, lease: AsyncLease | int = 0) -> int | None:
        """Write a key that must not exist yet; return the revision, or None if it exists.

        ```python
        if await client.put_new("users/anna", "Anna") is None:
            print("the name is taken")
        ```
        """
        return await self._put_if("create", self.space.key(key), 0, to_bytes(value), lease_id(lease))

    async def replace(self, found: KeyValue, value: Text) -> int | None:
        """Write a key unless it has changed since it was read; return the revision, or None if it has changed.

        ```python
        found = await client.get("price")
        if found is not None and await client.replace(found, "13") is None:
            print("another client has changed the price")
        ```
        """
        return await self._put_if("mod", self.space.key(found.key), found.mod_revision, to_bytes(value), found.lease)

    async def delete(self, key: Text) -> bool:
        """Delete a key; return whether it existed.

        ```python
        existed = await client.delete("price")
        ```
        """
        answer = await self.call(method.KV_DELETE_RANGE, rpc.DeleteRangeRequest(key=self.space.key(key)))
        return answer.deleted > 0

    async def delete_prefix(self, prefix: Text) -> int:
        """Delete all keys that begin with `prefix`; return how many there were.

        ```python
        await client.delete_prefix("sessions/")
        ```
        """
        first, end = self.space.prefix(prefix)
        answer = await self.call(method.KV_DELETE_RANGE, rpc.DeleteRangeRequest(key=first, range_end=end))
        return answer.deleted

    def txn(self) -> AsyncTxn:
        """Begin a transaction.

        ```python
        result = await client.txn().when(missing("b")).then(put("b", "1")).otherwise(get("b")).commit()
        ```
        """
        return AsyncTxn(self)

    # -- what lasts

    def watch(
        self, key: Text | None = None, *, prefix: Text | None = None, since: int = 0, previous: bool = False
    ) -> AsyncWatch:
        """Watch a key, or all that begin with `prefix`, from now or from the revision `since` on.

        ```python
        async with client.watch(prefix="config/") as changes:
            await client.put("config/timeout", "30")
            async for change in changes:
                print(change.kv.name, "deleted" if change.is_delete else change.kv.text)
                break
        ```

        `previous`: events have the key as it was before.
        """
        first, end = self.space.key_or_prefix(key, prefix)
        request = watch_request(first, range_end=end, start_revision=since, prev_kv=previous)
        return AsyncWatch(self.open_watch(request), self.space)

    def lease(self, ttl: int = 10) -> AsyncLease:
        """Return a lease of so many seconds, which is renewed while its block runs.

        ```python
        async with client.lease(ttl=10) as lease:
            await client.put("workers/a", "busy", lease=lease)
        ```
        """
        return AsyncLease(self, ttl)

    def lock(self, name: Text, *, ttl: int = 10, timeout: float | None = None) -> AsyncLock:
        """Return a lock. Its block begins when the lock is free; after `timeout` seconds TimeoutError is raised.

        ```python
        async with client.lock("job", ttl=10) as lock:
            print("send this number with each write:", lock.revision)
        ```
        """
        return AsyncLock(self, name, ttl, timeout)

    def election(self, name: Text) -> AsyncElection:
        """Return an election.

        ```python
        async with client.election("leader").campaign("host-a"):
            print("host-a leads")
        ```
        """
        return AsyncElection(self, name)

    def mirror(self, prefix: Text) -> AsyncMirror:
        """Return a mapping of all keys that begin with `prefix`, which a watch keeps current in its block.

        ```python
        async with client.mirror("config/") as config:
            print(config["timeout"].text)
        ```
        """
        return AsyncMirror(self, prefix)

    # -- below

    async def _pages(self, prefix: Text, revision: int, keys_only: bool, page: int) -> AsyncIterator[rpc.RangeResponse]:
        """Yield the answers for all keys with a prefix, at one revision."""
        first, end = self.space.prefix(prefix)
        request = rpc.RangeRequest(key=first, range_end=end, revision=revision, keys_only=keys_only, limit=page)
        while True:
            answer = await self.call(method.KV_RANGE, request)
            yield answer
            if not answer.more:
                return
            request.key = answer.kvs[-1].key + b"\0"
            request.revision = request.revision or answer.header.revision

    def open_watch(self, request: rpc.WatchCreateRequest) -> AsyncWatcher:
        """Return a watch like those of `client.rpc`, which ends when this client is closed.

        ```python
        from etcdkit.pb import rpc_pb2

        changes = client.open_watch(rpc_pb2.WatchCreateRequest(key=b"price"))
        changes.close()
        ```
        """
        return self._connections.watch(request)

    @property
    def rpc(self) -> AsyncRpcClient:
        """The thin client below: one method for each RPC, with the messages of `etcdkit.pb.rpc_pb2`, no namespace."""
        return self._connections.current()

    async def call(self, target: Method[Answer], request: Message, endpoint: str = "") -> Answer:
        """Send a request of `client.rpc.method`, to one endpoint or to the next one in turn. Raise EtcdError.

        ```python
        from etcdkit.client.rpc import method
        from etcdkit.pb import rpc_pb2

        answer = await client.call(method.KV_RANGE, rpc_pb2.RangeRequest(key=b"price"))
        ```
        """
        try:
            return await self._connections.current((endpoint,) if endpoint else ()).call(target, request)
        except EtcdError as error:
            raise explain(error) from None

    async def _put_if(self, field: str, key: bytes, revision: int, value: bytes, lease: int) -> int | None:
        condition = compare(field, key, "=", revision)
        request = txn_request([condition], [rpc.PutRequest(key=key, value=value, lease=lease)])
        answer = await self.call(method.KV_TXN, request)
        return answer.header.revision if answer.succeeded else None
