"""The methods of `AsyncClient` that read, write and delete keys."""

from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import overload  # async only

from etcdkit.client.aio.base_client import AsyncBaseClient
from etcdkit.client.aio.expiring import AsyncOwnLease
from etcdkit.client.aio.keys import AsyncKeyHistory, read_parts
from etcdkit.client.aio.lease import AsyncLease
from etcdkit.client.aio.pages import PAGE_KEYS, read_pages, read_prefix
from etcdkit.client.aio.runtime import AsyncOutcome
from etcdkit.client.aio.scope import AsyncScope
from etcdkit.client.aio.stm import AsyncStm, run_transaction, update_key
from etcdkit.client.aio.txn import AsyncTxn
from etcdkit.client.durations import CallTimeout, Ttl
from etcdkit.client.keys.folders import FolderReader
from etcdkit.client.operations import Condition, delete, lease_id, sorted_range
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import USE_DEFAULT
from etcdkit.client.rpc.request import compare, txn_request
from etcdkit.client.space import Text, to_bytes, to_number
from etcdkit.client.values import FolderEntry, KeyValue, Order
from etcdkit.pb import rpc_pb2 as rpc


class AsyncKeyCalls(AsyncBaseClient):
    """Each request goes through `call`, which a program may have wrapped."""

    async def get(
        self, key: Text, *, revision: int = 0, serializable: bool = False, timeout: CallTimeout = USE_DEFAULT
    ) -> KeyValue | None:
        """Return a key, or None if it does not exist.

        ```python
        found = await client.get("price")
        print(found.text if found else "no price yet")
        ```

        `revision`: as it was then. `serializable`: any member answers from what it has, which is faster and may be old.
        """
        revision = to_number(revision or 0, "revision")
        request = rpc.RangeRequest(key=self.space.key(key), revision=revision, serializable=serializable)
        response = await self.call(method.KV_RANGE, request, timeout=timeout)
        return self.space.kv(response.kvs[0]) if response.kvs else None

    async def scan(
        self,
        prefix: Text = "",
        *,
        start: Text | None = None,
        end: Text | None = None,
        limit: int | None = None,
        order: Order = "key",
        reverse: bool = False,
        revision: int = 0,
        keys_only: bool = False,
        page: int = PAGE_KEYS,
        timeout: CallTimeout = USE_DEFAULT,
    ) -> AsyncIterator[KeyValue]:
        """Yield all keys that begin with `prefix`, in their order, as they were at one revision.

        ```python
        async for found in client.scan("users/"):
            print(found.name, found.text)
        async for found in client.scan("users/", order="mod", reverse=True, limit=3):
            print("changed lately:", found.name)
        ```

        `start`, `end`: only the keys from `start` on and before `end`; both are whole keys. `order`: by "key", by the
        revision of "create" or "mod", by "version" or by "value". With `keys_only`, etcd 3.7 also leaves out `lease`.

        In the order of keys they are read in pages of `page` keys; in other orders with one request. Raise Compacted
        if the revision is removed meanwhile.
        """
        request = sorted_range(order, reverse=reverse)
        if limit is not None and limit < 0:
            raise ValueError(f"limit is a number of keys, or None for all; not {limit}")
        bounds = self.space.find_between(prefix, start, end)
        if bounds is None or limit == 0:
            return
        request.key, request.range_end = bounds
        request.revision, request.keys_only = to_number(revision or 0, "revision"), keys_only
        async for response in read_pages(self, request, page=page, limit=limit, timeout=timeout):
            for kv in self.space.kvs(response.kvs):
                yield kv

    async def read_all(self, prefix: Text = "", *, timeout: CallTimeout = USE_DEFAULT) -> tuple[int, list[KeyValue]]:
        """Return a revision, and all keys that begin with `prefix` as they were then: a watch can continue after it.

        ```python
        revision, settings = await client.read_all("config/")
        changes = client.watch(prefix="config/", since=revision + 1)
        ```
        """
        return await read_prefix(AsyncScope(self), prefix, timeout=timeout)

    async def children(
        self, prefix: Text = "", *, separator: Text = "/", timeout: CallTimeout = USE_DEFAULT
    ) -> AsyncIterator[FolderEntry]:
        """Yield the keys and folders right below `prefix`, in their order, as they were at one revision.

        ```python
        async for child in client.children("users/"):
            print(child.name, child.is_folder)
        ```

        The keys inside a folder are not read. Raise Compacted if the revision is removed meanwhile.
        """
        reader = FolderReader(self.space.key(prefix), to_bytes(separator))
        async for part in read_parts(partial(self.call, timeout=timeout), reader):
            for entry in part:
                yield FolderEntry(entry.name.removeprefix(self.space.namespace), entry.is_folder)

    def history(self, key: Text, *, timeout: CallTimeout = USE_DEFAULT) -> AsyncKeyHistory:
        """Return the versions of a key, the newest first, back to its creation or to a compaction.

        ```python
        history = client.history("price")
        async for version in history:
            print(version.mod_revision, version.text)
        print(history.end)
        ```
        """
        return AsyncKeyHistory(partial(self.call, timeout=timeout), self.space, self.space.key(key))

    async def count(self, prefix: Text = "", *, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Return how many keys begin with `prefix`.

        ```python
        workers = await client.count("workers/")
        ```
        """
        first, end = self.space.prefix(prefix)
        request = rpc.RangeRequest(key=first, range_end=end, count_only=True)
        response = await self.call(method.KV_RANGE, request, timeout=timeout)
        return response.count

    async def put(
        self,
        key: Text,
        value: Text,
        *,
        lease: AsyncLease | int = 0,
        ttl: Ttl | None = None,
        timeout: CallTimeout = USE_DEFAULT,
    ) -> int:
        """Write a key; return the revision of the write.

        ```python
        revision = await client.put("price", "12")
        ```

        `ttl`: the key gets a lease of its own, and is deleted after that many seconds. That takes a second request.
        """
        request = rpc.PutRequest(key=self.space.key(key), value=to_bytes(value), lease=lease_id(lease))
        if ttl is None:
            response = await self.call(method.KV_PUT, request, timeout=timeout)
        else:
            async with AsyncOwnLease(partial(self.call, timeout=timeout), request, ttl):
                response = await self.call(method.KV_PUT, request, timeout=timeout)
        return response.header.revision

    async def put_new(
        self,
        key: Text,
        value: Text,
        *,
        lease: AsyncLease | int = 0,
        ttl: Ttl | None = None,
        timeout: CallTimeout = USE_DEFAULT,
    ) -> int | None:
        """Write a key that must not exist yet; return the revision, or None if it exists. `ttl` is as in `put`.

        ```python
        if await client.put_new("users/anna", "Anna") is None:
            print("the name is taken")
        ```
        """
        request = rpc.PutRequest(key=self.space.key(key), value=to_bytes(value), lease=lease_id(lease))
        if ttl is None:
            return await self._put_if("create", 0, request, timeout)
        async with AsyncOwnLease(partial(self.call, timeout=timeout), request, ttl) as own_lease:
            revision = await self._put_if("create", 0, request, timeout)
        if revision is None:
            await own_lease.revoke()
        return revision

    async def replace(self, found: KeyValue, value: Text, *, timeout: CallTimeout = USE_DEFAULT) -> int | None:
        """Write a key unless it has changed since it was read; return the revision, or None if it has changed.

        ```python
        found = await client.get("price")
        if found is not None and await client.replace(found, "13") is None:
            print("another client has changed the price")
        ```

        The key keeps its lease.
        """
        if not hasattr(found, "mod_revision"):
            raise TypeError(f"replace() takes a key that get() has returned, not {type(found).__name__}")
        request = rpc.PutRequest(key=self.space.key(found.key), value=to_bytes(value), lease=found.lease)
        # A response without values may lack the lease: then the cluster must keep the one that it knows.
        request.ignore_lease = found.mod_revision > 0 and not found.lease
        return await self._put_if("mod", found.mod_revision, request, timeout)

    async def update(
        self,
        key: Text,
        change: Callable[[KeyValue | None], AsyncOutcome[Text]],
        *,
        when: Condition | None = None,
        timeout: CallTimeout = USE_DEFAULT,
    ) -> KeyValue:
        """Write the value that `change` makes of the key (None if it is missing); return the key as it was written.

        ```python
        counter = await client.update("counter", lambda old: str(int(old.text) + 1 if old else 1))
        ```

        If another client writes the key in between, `change` is called again, so it must have no other effects. The key
        keeps its lease. A `timeout` covers all attempts; Conflict is raised if none has succeeded.

        With `when=lock.is_held` it writes only while the lock is held, and raises LeaseLost otherwise. Any other
        condition that does not hold raises Conflict.
        """
        return await update_key(AsyncScope(self), key, change, when, timeout)

    # async only
    @overload
    async def transact[Value](
        self,
        work: Callable[[AsyncStm], Awaitable[Value]],
        *,
        when: Condition | None = ...,
        timeout: CallTimeout = ...,
    ) -> Value: ...

    @overload
    async def transact[Value](
        self, work: Callable[[AsyncStm], Value], *, when: Condition | None = ..., timeout: CallTimeout = ...
    ) -> Value: ...

    # end
    async def transact[Value](
        self,
        work: Callable[[AsyncStm], AsyncOutcome[Value]],
        *,
        when: Condition | None = None,
        timeout: CallTimeout = USE_DEFAULT,
    ) -> Value:
        """Run a function that reads and writes any keys as one transaction; return its result.

        ```python
        async def swap(stm: AsyncStm) -> None:
            a, b = await stm.get("a"), await stm.get("b")
            stm.put("a", b.value if b else "")
            stm.put("b", a.value if a else "")


        await client.transact(swap)
        ```

        If another client changes a key that was read, `work` is called again, so it must have no other effects. If it
        raises, nothing is written. A `timeout` covers all attempts; Conflict is raised if none has succeeded.
        `when` is as in `update`.
        """
        return await run_transaction(AsyncScope(self), work, when, timeout)

    async def delete(self, key: Text, *, timeout: CallTimeout = USE_DEFAULT) -> bool:
        """Delete a key; return whether it existed.

        ```python
        existed = await client.delete("price")
        ```
        """
        request = rpc.DeleteRangeRequest(key=self.space.key(key))
        response = await self.call(method.KV_DELETE_RANGE, request, timeout=timeout)
        return response.deleted > 0

    async def delete_prefix(self, prefix: Text, *, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Delete all keys that begin with `prefix`; return how many there were.

        ```python
        await client.delete_prefix("sessions/")
        ```
        """
        first, end = self.space.prefix(prefix)
        request = rpc.DeleteRangeRequest(key=first, range_end=end)
        response = await self.call(method.KV_DELETE_RANGE, request, timeout=timeout)
        return response.deleted

    async def remove(
        self, key: Text | None = None, *, prefix: Text | None = None, timeout: CallTimeout = USE_DEFAULT
    ) -> int:
        """Delete a key, or all that begin with `prefix`; return the revision of that, as `put` does.

        ```python
        revision = await client.remove("price")
        ```

        If there was nothing to delete, it is the present revision.
        """
        request = delete(key, prefix=prefix).build(self.space)
        return (await self.call(method.KV_DELETE_RANGE, request, timeout=timeout)).header.revision

    def txn(self) -> AsyncTxn:
        """Begin a transaction.

        ```python
        result = await client.txn().when(missing("b")).then(put("b", "1")).otherwise(get("b")).commit()
        ```
        """
        return AsyncTxn(self)

    async def _put_if(self, field: str, revision: int, put: rpc.PutRequest, timeout: CallTimeout) -> int | None:
        request = txn_request([compare(field, put.key, "=", revision)], [put])
        response = await self.call(method.KV_TXN, request, timeout=timeout)
        return response.header.revision if response.succeeded else None
