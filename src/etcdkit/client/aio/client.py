"""The client of a cluster.

    async with AsyncClient("10.0.0.1:2379,10.0.0.2:2379", namespace="shop/") as client:
        await client.put("price", "12")
        price = await client.get("price")

It connects with the first request. A request that failed is repeated on another member if that cannot do harm: reads
always, writes only if they were certainly not sent.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from os import PathLike, fspath
from typing import TYPE_CHECKING, overload  # async only
from weakref import WeakValueDictionary

from google.protobuf.message import Message

from etcdkit.base.display.reprs import describe, without_passwords
from etcdkit.base.errors import EtcdError, LeaseNotFound
from etcdkit.client.aio.auth import AsyncAuth
from etcdkit.client.aio.cluster import AsyncCluster
from etcdkit.client.aio.election import AsyncElection
from etcdkit.client.aio.expiring import AsyncOwnLease
from etcdkit.client.aio.job_queue import AsyncJobQueue
from etcdkit.client.aio.keys import AsyncKeyHistory, read_parts
from etcdkit.client.aio.lease import AsyncLease
from etcdkit.client.aio.lifecycle import AsyncLifecycle
from etcdkit.client.aio.lock import AsyncLock
from etcdkit.client.aio.login import AsyncSharedLogin
from etcdkit.client.aio.maintenance import AsyncMaintenance
from etcdkit.client.aio.mirror import AsyncMirror
from etcdkit.client.aio.pages import PAGE_KEYS, read_pages, read_prefix
from etcdkit.client.aio.registration import AsyncRegistration
from etcdkit.client.aio.runtime import AsyncConnections, AsyncOutcome, current_caller
from etcdkit.client.aio.scope import AsyncScope
from etcdkit.client.aio.semaphore import AsyncSemaphore
from etcdkit.client.aio.settings import AsyncSettings
from etcdkit.client.aio.stm import AsyncStm, run_transaction, update_key
from etcdkit.client.aio.store import borrow_rpc
from etcdkit.client.aio.txn import AsyncTxn
from etcdkit.client.aio.watch import AsyncWatch
from etcdkit.client.core.failure import explain
from etcdkit.client.durations import CallTimeout, Duration, Ttl, to_timeout, to_ttl
from etcdkit.client.keys.folders import FolderReader
from etcdkit.client.operations import Condition, delete, lease_id, sorted_range
from etcdkit.client.options import Options, make_options
from etcdkit.client.queues.backlog import Backlogs
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import USE_DEFAULT, Method
from etcdkit.client.rpc.request import compare, txn_request, watch_request
from etcdkit.client.space import Text, to_bytes, to_number
from etcdkit.client.values import Event, FolderEntry, KeyValue, Order
from etcdkit.client.writes import GRANT, REVOKE, is_write
from etcdkit.pb import rpc_pb2 as rpc

if TYPE_CHECKING:
    import ssl

    from etcdkit.client.rpc.aio import AsyncRpcClient
    from etcdkit.client.rpc.aio_watch import AsyncWatcher
    from etcdkit.pb.rpc_pb2 import PutRequest

# By identity, the clients whose cluster the environment has chosen. The fixture `etcd_env` stops the earlier ones.
FROM_ENVIRONMENT: WeakValueDictionary[int, AsyncClient] = WeakValueDictionary()


class AsyncClient:
    """All members of one cluster. Keys and values are text (sent as UTF-8) or bytes; what comes back is bytes."""

    def __init__(
        self,
        endpoints: str | Sequence[str] | None = None,
        *,
        user: Text = "",
        password: Text = "",
        ca: str | PathLike[str] = "",
        cert: str | PathLike[str] = "",
        key: str | PathLike[str] = "",
        key_password: Text | None = None,
        ssl_context: ssl.SSLContext | None = None,
        namespace: Text = "",
        timeout: CallTimeout = USE_DEFAULT,
        discovery_srv: str = "",
        discovery_srv_name: str = "",
        insecure_discovery: bool | USE_DEFAULT = USE_DEFAULT,
        context: str | None = None,
    ) -> None:
        """`endpoints`: `host:port`, several with commas or as a sequence. Without them etcdctl's variables are read
        (ETCDCTL_ENDPOINTS, ETCDCTL_USER, ETCDCTL_CACERT ...), and 127.0.0.1:2379 is the default. Raise ValueError if
        they name a cluster in another way, such as ETCDCTL_CONTEXT.

        `ca`, `cert`, `key`: PEM files for TLS. Without `key_password`, that of an encrypted key is read from the
        terminal or from standard input. `ssl_context` replaces these four, and alone decides which servers are trusted.
        It is never reloaded. The client sets ALPN on it, so do not share it with an HTTP library.

        `namespace` is put before all keys, and is not shown. `timeout`: seconds for each request with all its
        repetitions, 5 by default; None: no limit. A call's own `timeout=` replaces it.

        `discovery_srv`, `discovery_srv_name`, `insecure_discovery`: as etcdctl's flags. The domain's SRV records are
        read once, now. That blocks for at most `timeout`, and raises NotSent if it fails. With TLS settings, records
        without TLS are ignored, unless `insecure_discovery` is True and there is no password.

        `context`: a table of etcdctl's contexts.toml, which is read instead of the variables. Other arguments override
        it. Raise ValueError if it is missing or invalid.
        """
        options = make_options(
            endpoints,
            user=user,
            password=password,
            ca=fspath(ca or ""),
            cert=fspath(cert or ""),
            key=fspath(key or ""),
            key_password=key_password,
            ssl_context=ssl_context,
            namespace=namespace,
            timeout=to_timeout(timeout),
            discovery_srv=discovery_srv,
            discovery_srv_name=discovery_srv_name,
            insecure_discovery=insecure_discovery,
            context=context,
        )
        self.options = options
        self.space = options.space
        self._lifecycle = AsyncLifecycle()
        # async only
        self._connections = AsyncConnections(options)
        # end
        # sync: self._connections = Connections(options, self._lifecycle)
        self._login = self._connections.login = AsyncSharedLogin(self._connections, options.timeout)
        self._spare = _Spare(options, self._login, self._lifecycle)
        self._backlogs: Backlogs = {}
        self.cluster = AsyncCluster(self)
        self.maintenance = AsyncMaintenance(self)
        self.auth = AsyncAuth(self)
        if options.follows_environment:
            FROM_ENVIRONMENT[id(self)] = self

    def __repr__(self) -> str:
        endpoints = without_passwords(self.options.endpoints)
        return describe(
            self, endpoints=endpoints, user=self.options.user or None, namespace=self.space.namespace or None
        )

    async def __aenter__(self) -> AsyncClient:
        self._lifecycle.enter_block()
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        if self._lifecycle.leave_block():
            caller = current_caller()
            try:
                self._lifecycle.leaving.add(caller)  # not an argument: the `close` of a subclass takes none
                await self.close()
            finally:
                self._lifecycle.leaving.discard(caller)

    async def close(self) -> None:
        """End the calls, watches, mirrors and waits that have begun, and their connections. Later calls connect again.

        Leases, locks and registrations go on until their own blocks end.

        ```python
        await client.close()
        ```
        """
        if self._lifecycle.maybe_close():
            await self._connections.close()
            await self._login.close()
            await self._lifecycle.wait_settled()

    # -- keys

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
        answer = await self.call(method.KV_RANGE, request, timeout=timeout)
        return self.space.kv(answer.kvs[0]) if answer.kvs else None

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

        In the order of keys they are read in pages of so many keys; in other orders with one request. Raise Compacted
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
        async for answer in read_pages(self, request, page=page, limit=limit, timeout=timeout):
            for kv in self.space.kvs(answer.kvs):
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
        answer = await self.call(method.KV_RANGE, request, timeout=timeout)
        return answer.count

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

        `ttl`: the key gets a lease of its own, and is deleted after so many seconds. That takes a second request.
        """
        request = rpc.PutRequest(key=self.space.key(key), value=to_bytes(value), lease=lease_id(lease))
        if ttl is None:
            answer = await self.call(method.KV_PUT, request, timeout=timeout)
        else:
            async with AsyncOwnLease(partial(self.call, timeout=timeout), request, ttl):
                answer = await self.call(method.KV_PUT, request, timeout=timeout)
        return answer.header.revision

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
        # An answer without values may lack the lease: then the cluster must keep the one that it knows.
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
        answer = await self.call(method.KV_DELETE_RANGE, request, timeout=timeout)
        return answer.deleted > 0

    async def delete_prefix(self, prefix: Text, *, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Delete all keys that begin with `prefix`; return how many there were.

        ```python
        await client.delete_prefix("sessions/")
        ```
        """
        first, end = self.space.prefix(prefix)
        request = rpc.DeleteRangeRequest(key=first, range_end=end)
        answer = await self.call(method.KV_DELETE_RANGE, request, timeout=timeout)
        return answer.deleted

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

    # -- leases without a block

    async def grant_lease(self, ttl: Ttl, *, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Return the id of a new lease that nothing renews: it ends after so many seconds, with its keys.

        ```python
        session = await client.grant_lease(60)
        await client.put("sessions/anna", "logged in", lease=session)
        ```
        """
        return (await self.call(GRANT, rpc.LeaseGrantRequest(TTL=to_ttl(ttl)), timeout=timeout)).ID

    async def renew_lease(self, lease: AsyncLease | int, *, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Let the time of a lease begin again; return its seconds. Raise LeaseNotFound if it has ended.

        ```python
        await client.renew_lease(session)
        ```
        """
        try:
            return (await borrow_rpc(self).lease.keep_alive_once(lease_id(lease), timeout=to_timeout(timeout))).TTL
        except EtcdError as error:
            raise explain(error) from None

    async def lease_time_left(self, lease: AsyncLease | int, *, timeout: CallTimeout = USE_DEFAULT) -> int | None:
        """Return the whole seconds that a lease has left; None if it has ended.

        ```python
        seconds = await client.lease_time_left(session)
        ```
        """
        request = rpc.LeaseTimeToLiveRequest(ID=lease_id(lease))
        answer = await self.call(method.LEASE_TIME_TO_LIVE, request, timeout=timeout)
        return answer.TTL if answer.TTL >= 0 else None

    async def revoke_lease(self, lease: AsyncLease | int, *, timeout: CallTimeout = USE_DEFAULT) -> None:
        """End a lease now, and delete its keys. It may have ended already.

        ```python
        await client.revoke_lease(session)
        ```
        """
        request = rpc.LeaseRevokeRequest(ID=lease_id(lease))
        if not isinstance(lease, int):
            lease.lost.set()
        with suppress(LeaseNotFound):
            await self.call(REVOKE, request, timeout=timeout)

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
        request = watch_request(first, range_end=end, start_revision=to_number(since or 0, "since"), prev_kv=previous)
        return AsyncWatch(self.open_watch(request), self.space, self)

    def lease(self, ttl: Ttl = 10) -> AsyncLease:
        """Return a lease of so many seconds, which is renewed while its block runs.

        ```python
        async with client.lease(ttl=10) as lease:
            await client.put("workers/a", "busy", lease=lease)
        ```
        """
        return AsyncLease(self, ttl)

    def lock(
        self, name: Text, *, ttl: Ttl = 10, timeout: Duration | None = None, value: Text | None = None
    ) -> AsyncLock:
        """Return a lock. Its block begins when the lock is free; after `timeout` seconds TimeoutError is raised.

        ```python
        async with client.lock("job", ttl=10) as lock:
            print("send this number with each write:", lock.revision)
        ```
        """
        return AsyncLock(self, name, ttl, timeout, value)

    def semaphore(self, name: Text, limit: int, *, ttl: Ttl = 10, timeout: Duration | None = None) -> AsyncSemaphore:
        """Return a lock for up to `limit` holders at a time.

        ```python
        async with client.semaphore("downloads", 3):
            print("at most two others are here")
        ```
        """
        return AsyncSemaphore(self, name, limit, ttl, timeout)

    def election(self, name: Text) -> AsyncElection:
        """Return an election.

        ```python
        async with client.election("leader").campaign("host-a"):
            print("host-a leads")
        ```
        """
        return AsyncElection(self, name)

    def register(self, key: Text, value: Text, *, ttl: Ttl = 10) -> AsyncRegistration:
        """Return a key that exists while its block runs. It is written again if it was lost.

        ```python
        async with client.register("services/web/a", "10.0.0.7:8080", ttl=10):
            print("clients find this server")
        ```
        """
        return AsyncRegistration(self, key, value, ttl)

    def queue(self, name: Text, *, ttl: Ttl = 10, attempts: int = 10, keep_ids: Duration = 600) -> AsyncJobQueue:
        """Return a queue of jobs. The job of a taker that has died is given back after `ttl` seconds.

        ```python
        queue = client.queue("jobs")
        await queue.put("resize cat.png")
        async with queue.take() as job:
            print(job.text)
        ```

        Its workers move a job to `queue.failed()` after so many `attempts`, and keep the id of a finished job in use
        for `keep_ids`.
        """
        return AsyncJobQueue(self, name, ttl, attempts, keep_ids)

    def mirror(self, prefix: Text, *, on_change: Callable[[list[Event]], object] | None = None) -> AsyncMirror:
        """Return a mapping of all keys that begin with `prefix`, which a watch keeps current in its block.

        ```python
        async with client.mirror("config/") as config:
            print(config["timeout"].text)
        ```

        `on_change` is called in the background with the changes of each transaction, after the mirror has taken them.
        """
        return AsyncMirror(self, prefix, on_change)

    def settings[Model](
        self, model: type[Model], prefix: Text, *, on_change: Callable[[Model], object] | None = None
    ) -> AsyncSettings[Model]:
        """Return the keys below `prefix` as a dataclass or a pydantic model, which is kept current in its block.

        ```python
        from dataclasses import dataclass


        @dataclass
        class Config:
            timeout: int = 30


        async with client.settings(Config, "config/") as settings:
            print(settings.current.timeout + 1)
        ```

        `on_change` is called in the background with the new settings, once for each transaction that changes them.
        """
        return AsyncSettings(self, model, prefix, on_change)

    # -- below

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
        # async only
        return self._connections.current()
        # end
        # sync: return self._connections.current(is_exposed=True)

    async def call[Answer: Message](
        self, target: Method[Answer], request: Message, endpoint: str = "", *, timeout: CallTimeout = USE_DEFAULT
    ) -> Answer:
        """Send a request of `client.rpc.method`, to one endpoint or to the next one in turn. Raise EtcdError.

        ```python
        from etcdkit.client.rpc import method
        from etcdkit.pb import rpc_pb2

        answer = await client.call(method.KV_RANGE, rpc_pb2.RangeRequest(key=b"price"))
        ```
        """
        try:
            client = self._connections.current((endpoint,) if endpoint else ())
            return await client.call(target, request, to_timeout(timeout))
        except EtcdError as error:
            raise explain(error, is_write=is_write(target)) from None

    async def _put_if(self, field: str, revision: int, put: PutRequest, timeout: CallTimeout) -> int | None:
        request = txn_request([compare(field, put.key, "=", revision)], [put])
        answer = await self.call(method.KV_TXN, request, timeout=timeout)
        return answer.header.revision if answer.succeeded else None


class _Spare(AsyncClient):
    """An `AsyncStore` with the settings and the login of a client, and its own connections. See `keeper`."""

    # Bound now: a program that patches these in the client's class must see only its own blocks.
    __aenter__ = AsyncClient.__aenter__
    __aexit__ = AsyncClient.__aexit__
    close = AsyncClient.close

    def __init__(self, options: Options, login: AsyncSharedLogin, owner_lifecycle: AsyncLifecycle) -> None:
        self.owner_lifecycle = owner_lifecycle
        self.options = options
        self.space = options.space
        self._lifecycle = AsyncLifecycle()
        # async only
        self._connections = AsyncConnections(options)
        # end
        # sync: self._connections = Connections(options, self._lifecycle)
        self._login = self._connections.login = login
        self._backlogs = {}
        self._spare = self
