"""The client of a cluster.

    async with AsyncClient("10.0.0.1:2379,10.0.0.2:2379", namespace="shop/") as client:
        await client.put("price", "12")
        price = await client.get("price")

It connects with the first request. A request that failed is repeated on another member if that cannot do harm: reads
always, writes only if they were certainly not sent.

This module has its arguments, leases and recipes. It inherits from `key_calls`, and that from `base_client`.
"""

__lazy_modules__ = ["ssl"]

import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress
from os import PathLike, fspath
from weakref import WeakValueDictionary

from etcdkit.base.errors import EtcdError, LeaseNotFound
from etcdkit.client.aio.auth import AsyncAuth
from etcdkit.client.aio.base_client import AsyncBaseClient
from etcdkit.client.aio.cluster import AsyncCluster
from etcdkit.client.aio.election import AsyncElection
from etcdkit.client.aio.job_queue import AsyncJobQueue
from etcdkit.client.aio.key_calls import AsyncKeyCalls
from etcdkit.client.aio.lease import AsyncLease
from etcdkit.client.aio.lifecycle import AsyncLifecycle
from etcdkit.client.aio.lock import AsyncLock
from etcdkit.client.aio.login import AsyncSharedLogin
from etcdkit.client.aio.maintenance import AsyncMaintenance
from etcdkit.client.aio.mirror import AsyncMirror
from etcdkit.client.aio.registration import AsyncRegistration
from etcdkit.client.aio.semaphore import AsyncSemaphore
from etcdkit.client.aio.settings import AsyncSettings
from etcdkit.client.aio.store import borrow_rpc
from etcdkit.client.aio.watch import AsyncWatch
from etcdkit.client.core.failure import explain
from etcdkit.client.durations import CallTimeout, Duration, Ttl, to_timeout, to_ttl
from etcdkit.client.operations import lease_id
from etcdkit.client.options import Options, make_options
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import USE_DEFAULT
from etcdkit.client.rpc.request import watch_request
from etcdkit.client.space import Text, to_number
from etcdkit.client.values import Event
from etcdkit.client.writes import GRANT, REVOKE
from etcdkit.pb import rpc_pb2 as rpc

# By identity, the clients whose cluster the environment has chosen. The fixture `etcd_env` stops the earlier ones.
FROM_ENVIRONMENT: WeakValueDictionary[int, AsyncClient] = WeakValueDictionary()


class AsyncClient(AsyncKeyCalls):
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
        super().__init__(options)
        self._spare = _Spare(options, self._login, self._lifecycle)
        self.cluster = AsyncCluster(self)
        self.maintenance = AsyncMaintenance(self)
        self.auth = AsyncAuth(self)
        if options.follows_environment:
            FROM_ENVIRONMENT[id(self)] = self

    # -- leases without a block

    async def grant_lease(self, ttl: Ttl, *, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Return the id of a new lease that nothing renews: it ends after that many seconds, with its keys.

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
        response = await self.call(method.LEASE_TIME_TO_LIVE, request, timeout=timeout)
        return response.TTL if response.TTL >= 0 else None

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
        """Return a lease of that many seconds, which is renewed while its block runs.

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

        Its workers move a job to `queue.failed()` after that many `attempts`, and keep the id of a finished job in use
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


class _Spare(AsyncClient):
    """An `AsyncStore` with the settings and the login of a client, and its own connections. See `keeper`."""

    # Bound now: a program that patches these in the client's class must see only its own blocks.
    __aenter__ = AsyncClient.__aenter__
    __aexit__ = AsyncClient.__aexit__
    close = AsyncClient.close

    def __init__(self, options: Options, login: AsyncSharedLogin, owner_lifecycle: AsyncLifecycle) -> None:
        AsyncBaseClient.__init__(self, options, login)
        self.owner_lifecycle = owner_lifecycle
        self._spare = self
