# Generated from client/aio/client.py by tools/generate_sync_client.py. Do not edit.
"""The client of a cluster.

    with Client("10.0.0.1:2379,10.0.0.2:2379", namespace="shop/") as client:
        client.put("price", "12")
        price = client.get("price")

It connects with the first request. A request that failed is repeated on another member if that cannot do harm: reads
always, writes only if they were certainly not sent.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from os import PathLike, fspath
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

from google.protobuf.message import Message

from etcdkit.base.display.reprs import describe, without_passwords
from etcdkit.base.errors import EtcdError, LeaseNotFound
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
from etcdkit.client.sync.auth import Auth
from etcdkit.client.sync.cluster import Cluster
from etcdkit.client.sync.election import Election
from etcdkit.client.sync.expiring import OwnLease
from etcdkit.client.sync.job_queue import JobQueue
from etcdkit.client.sync.keys import KeyHistory, read_parts
from etcdkit.client.sync.lease import Lease
from etcdkit.client.sync.lifecycle import Lifecycle
from etcdkit.client.sync.lock import Lock
from etcdkit.client.sync.login import SharedLogin
from etcdkit.client.sync.maintenance import Maintenance
from etcdkit.client.sync.mirror import Mirror
from etcdkit.client.sync.pages import PAGE_KEYS, read_pages, read_prefix
from etcdkit.client.sync.registration import Registration
from etcdkit.client.sync.runtime import Connections, Outcome, current_caller
from etcdkit.client.sync.scope import Scope
from etcdkit.client.sync.semaphore import Semaphore
from etcdkit.client.sync.settings import Settings
from etcdkit.client.sync.stm import Stm, run_transaction, update_key
from etcdkit.client.sync.store import borrow_rpc
from etcdkit.client.sync.txn import Txn
from etcdkit.client.sync.watch import Watch
from etcdkit.client.values import Event, FolderEntry, KeyValue, Order
from etcdkit.client.writes import GRANT, REVOKE, is_write
from etcdkit.pb import rpc_pb2 as rpc

if TYPE_CHECKING:
    import ssl

    from etcdkit.client.rpc.client import RpcClient
    from etcdkit.client.rpc.watch import Watcher
    from etcdkit.pb.rpc_pb2 import PutRequest

# By identity, the clients whose cluster the environment has chosen. The fixture `etcd_env` stops the earlier ones.
FROM_ENVIRONMENT: WeakValueDictionary[int, Client] = WeakValueDictionary()


class Client:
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
        self._lifecycle = Lifecycle()
        self._connections = Connections(options, self._lifecycle)
        self._login = self._connections.login = SharedLogin(self._connections, options.timeout)
        self._spare = _Spare(options, self._login, self._lifecycle)
        self._backlogs: Backlogs = {}
        self.cluster = Cluster(self)
        self.maintenance = Maintenance(self)
        self.auth = Auth(self)
        if options.follows_environment:
            FROM_ENVIRONMENT[id(self)] = self

    def __repr__(self) -> str:
        endpoints = without_passwords(self.options.endpoints)
        return describe(
            self, endpoints=endpoints, user=self.options.user or None, namespace=self.space.namespace or None
        )

    def __enter__(self) -> Client:
        self._lifecycle.enter_block()
        return self

    def __exit__(self, *exc_info: object) -> None:
        if self._lifecycle.leave_block():
            caller = current_caller()
            try:
                self._lifecycle.leaving.add(caller)  # not an argument: the `close` of a subclass takes none
                self.close()
            finally:
                self._lifecycle.leaving.discard(caller)

    def close(self) -> None:
        """End the calls, watches, mirrors and waits that have begun, and their connections. Later calls connect again.

        Leases, locks and registrations go on until their own blocks end.

        ```python
        client.close()
        ```
        """
        if self._lifecycle.maybe_close():
            self._connections.close()
            self._login.close()
            self._lifecycle.wait_settled()

    # -- keys

    def get(
        self, key: Text, *, revision: int = 0, serializable: bool = False, timeout: CallTimeout = USE_DEFAULT
    ) -> KeyValue | None:
        """Return a key, or None if it does not exist.

        ```python
        found = client.get("price")
        print(found.text if found else "no price yet")
        ```

        `revision`: as it was then. `serializable`: any member answers from what it has, which is faster and may be old.
        """
        revision = to_number(revision or 0, "revision")
        request = rpc.RangeRequest(key=self.space.key(key), revision=revision, serializable=serializable)
        answer = self.call(method.KV_RANGE, request, timeout=timeout)
        return self.space.kv(answer.kvs[0]) if answer.kvs else None

    def scan(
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
    ) -> Iterator[KeyValue]:
        """Yield all keys that begin with `prefix`, in their order, as they were at one revision.

        ```python
        for found in client.scan("users/"):
            print(found.name, found.text)
        for found in client.scan("users/", order="mod", reverse=True, limit=3):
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
        for answer in read_pages(self, request, page=page, limit=limit, timeout=timeout):
            yield from self.space.kvs(answer.kvs)

    def read_all(self, prefix: Text = "", *, timeout: CallTimeout = USE_DEFAULT) -> tuple[int, list[KeyValue]]:
        """Return a revision, and all keys that begin with `prefix` as they were then: a watch can continue after it.

        ```python
        revision, settings = client.read_all("config/")
        changes = client.watch(prefix="config/", since=revision + 1)
        ```
        """
        return read_prefix(Scope(self), prefix, timeout=timeout)

    def children(
        self, prefix: Text = "", *, separator: Text = "/", timeout: CallTimeout = USE_DEFAULT
    ) -> Iterator[FolderEntry]:
        """Yield the keys and folders right below `prefix`, in their order, as they were at one revision.

        ```python
        for child in client.children("users/"):
            print(child.name, child.is_folder)
        ```

        The keys inside a folder are not read. Raise Compacted if the revision is removed meanwhile.
        """
        reader = FolderReader(self.space.key(prefix), to_bytes(separator))
        for part in read_parts(partial(self.call, timeout=timeout), reader):
            for entry in part:
                yield FolderEntry(entry.name.removeprefix(self.space.namespace), entry.is_folder)

    def history(self, key: Text, *, timeout: CallTimeout = USE_DEFAULT) -> KeyHistory:
        """Return the versions of a key, the newest first, back to its creation or to a compaction.

        ```python
        history = client.history("price")
        for version in history:
            print(version.mod_revision, version.text)
        print(history.end)
        ```
        """
        return KeyHistory(partial(self.call, timeout=timeout), self.space, self.space.key(key))

    def count(self, prefix: Text = "", *, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Return how many keys begin with `prefix`.

        ```python
        workers = client.count("workers/")
        ```
        """
        first, end = self.space.prefix(prefix)
        request = rpc.RangeRequest(key=first, range_end=end, count_only=True)
        answer = self.call(method.KV_RANGE, request, timeout=timeout)
        return answer.count

    def put(
        self,
        key: Text,
        value: Text,
        *,
        lease: Lease | int = 0,
        ttl: Ttl | None = None,
        timeout: CallTimeout = USE_DEFAULT,
    ) -> int:
        """Write a key; return the revision of the write.

        ```python
        revision = client.put("price", "12")
        ```

        `ttl`: the key gets a lease of its own, and is deleted after so many seconds. That takes a second request.
        """
        request = rpc.PutRequest(key=self.space.key(key), value=to_bytes(value), lease=lease_id(lease))
        if ttl is None:
            answer = self.call(method.KV_PUT, request, timeout=timeout)
        else:
            with OwnLease(partial(self.call, timeout=timeout), request, ttl):
                answer = self.call(method.KV_PUT, request, timeout=timeout)
        return answer.header.revision

    def put_new(
        self,
        key: Text,
        value: Text,
        *,
        lease: Lease | int = 0,
        ttl: Ttl | None = None,
        timeout: CallTimeout = USE_DEFAULT,
    ) -> int | None:
        """Write a key that must not exist yet; return the revision, or None if it exists. `ttl` is as in `put`.

        ```python
        if client.put_new("users/anna", "Anna") is None:
            print("the name is taken")
        ```
        """
        request = rpc.PutRequest(key=self.space.key(key), value=to_bytes(value), lease=lease_id(lease))
        if ttl is None:
            return self._put_if("create", 0, request, timeout)
        with OwnLease(partial(self.call, timeout=timeout), request, ttl) as own_lease:
            revision = self._put_if("create", 0, request, timeout)
        if revision is None:
            own_lease.revoke()
        return revision

    def replace(self, found: KeyValue, value: Text, *, timeout: CallTimeout = USE_DEFAULT) -> int | None:
        """Write a key unless it has changed since it was read; return the revision, or None if it has changed.

        ```python
        found = client.get("price")
        if found is not None and client.replace(found, "13") is None:
            print("another client has changed the price")
        ```

        The key keeps its lease.
        """
        if not hasattr(found, "mod_revision"):
            raise TypeError(f"replace() takes a key that get() has returned, not {type(found).__name__}")
        request = rpc.PutRequest(key=self.space.key(found.key), value=to_bytes(value), lease=found.lease)
        # An answer without values may lack the lease: then the cluster must keep the one that it knows.
        request.ignore_lease = found.mod_revision > 0 and not found.lease
        return self._put_if("mod", found.mod_revision, request, timeout)

    def update(
        self,
        key: Text,
        change: Callable[[KeyValue | None], Outcome[Text]],
        *,
        when: Condition | None = None,
        timeout: CallTimeout = USE_DEFAULT,
    ) -> KeyValue:
        """Write the value that `change` makes of the key (None if it is missing); return the key as it was written.

        ```python
        counter = client.update("counter", lambda old: str(int(old.text) + 1 if old else 1))
        ```

        If another client writes the key in between, `change` is called again, so it must have no other effects. The key
        keeps its lease. A `timeout` covers all attempts; Conflict is raised if none has succeeded.

        With `when=lock.is_held` it writes only while the lock is held, and raises LeaseLost otherwise. Any other
        condition that does not hold raises Conflict.
        """
        return update_key(Scope(self), key, change, when, timeout)

    def transact[Value](
        self,
        work: Callable[[Stm], Outcome[Value]],
        *,
        when: Condition | None = None,
        timeout: CallTimeout = USE_DEFAULT,
    ) -> Value:
        """Run a function that reads and writes any keys as one transaction; return its result.

        ```python
        def swap(stm: Stm) -> None:
            a, b = stm.get("a"), stm.get("b")
            stm.put("a", b.value if b else "")
            stm.put("b", a.value if a else "")


        client.transact(swap)
        ```

        If another client changes a key that was read, `work` is called again, so it must have no other effects. If it
        raises, nothing is written. A `timeout` covers all attempts; Conflict is raised if none has succeeded.
        `when` is as in `update`.
        """
        return run_transaction(Scope(self), work, when, timeout)

    def delete(self, key: Text, *, timeout: CallTimeout = USE_DEFAULT) -> bool:
        """Delete a key; return whether it existed.

        ```python
        existed = client.delete("price")
        ```
        """
        request = rpc.DeleteRangeRequest(key=self.space.key(key))
        answer = self.call(method.KV_DELETE_RANGE, request, timeout=timeout)
        return answer.deleted > 0

    def delete_prefix(self, prefix: Text, *, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Delete all keys that begin with `prefix`; return how many there were.

        ```python
        client.delete_prefix("sessions/")
        ```
        """
        first, end = self.space.prefix(prefix)
        request = rpc.DeleteRangeRequest(key=first, range_end=end)
        answer = self.call(method.KV_DELETE_RANGE, request, timeout=timeout)
        return answer.deleted

    def remove(self, key: Text | None = None, *, prefix: Text | None = None, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Delete a key, or all that begin with `prefix`; return the revision of that, as `put` does.

        ```python
        revision = client.remove("price")
        ```

        If there was nothing to delete, it is the present revision.
        """
        request = delete(key, prefix=prefix).build(self.space)
        return (self.call(method.KV_DELETE_RANGE, request, timeout=timeout)).header.revision

    def txn(self) -> Txn:
        """Begin a transaction.

        ```python
        result = client.txn().when(missing("b")).then(put("b", "1")).otherwise(get("b")).commit()
        ```
        """
        return Txn(self)

    # -- leases without a block

    def grant_lease(self, ttl: Ttl, *, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Return the id of a new lease that nothing renews: it ends after so many seconds, with its keys.

        ```python
        session = client.grant_lease(60)
        client.put("sessions/anna", "logged in", lease=session)
        ```
        """
        return (self.call(GRANT, rpc.LeaseGrantRequest(TTL=to_ttl(ttl)), timeout=timeout)).ID

    def renew_lease(self, lease: Lease | int, *, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Let the time of a lease begin again; return its seconds. Raise LeaseNotFound if it has ended.

        ```python
        client.renew_lease(session)
        ```
        """
        try:
            return (borrow_rpc(self).lease.keep_alive_once(lease_id(lease), timeout=to_timeout(timeout))).TTL
        except EtcdError as error:
            raise explain(error) from None

    def lease_time_left(self, lease: Lease | int, *, timeout: CallTimeout = USE_DEFAULT) -> int | None:
        """Return the whole seconds that a lease has left; None if it has ended.

        ```python
        seconds = client.lease_time_left(session)
        ```
        """
        request = rpc.LeaseTimeToLiveRequest(ID=lease_id(lease))
        answer = self.call(method.LEASE_TIME_TO_LIVE, request, timeout=timeout)
        return answer.TTL if answer.TTL >= 0 else None

    def revoke_lease(self, lease: Lease | int, *, timeout: CallTimeout = USE_DEFAULT) -> None:
        """End a lease now, and delete its keys. It may have ended already.

        ```python
        client.revoke_lease(session)
        ```
        """
        request = rpc.LeaseRevokeRequest(ID=lease_id(lease))
        if not isinstance(lease, int):
            lease.lost.set()
        with suppress(LeaseNotFound):
            self.call(REVOKE, request, timeout=timeout)

    # -- what lasts

    def watch(
        self, key: Text | None = None, *, prefix: Text | None = None, since: int = 0, previous: bool = False
    ) -> Watch:
        """Watch a key, or all that begin with `prefix`, from now or from the revision `since` on.

        ```python
        with client.watch(prefix="config/") as changes:
            client.put("config/timeout", "30")
            for change in changes:
                print(change.kv.name, "deleted" if change.is_delete else change.kv.text)
                break
        ```

        `previous`: events have the key as it was before.
        """
        first, end = self.space.key_or_prefix(key, prefix)
        request = watch_request(first, range_end=end, start_revision=to_number(since or 0, "since"), prev_kv=previous)
        return Watch(self.open_watch(request), self.space, self)

    def lease(self, ttl: Ttl = 10) -> Lease:
        """Return a lease of so many seconds, which is renewed while its block runs.

        ```python
        with client.lease(ttl=10) as lease:
            client.put("workers/a", "busy", lease=lease)
        ```
        """
        return Lease(self, ttl)

    def lock(self, name: Text, *, ttl: Ttl = 10, timeout: Duration | None = None, value: Text | None = None) -> Lock:
        """Return a lock. Its block begins when the lock is free; after `timeout` seconds TimeoutError is raised.

        ```python
        with client.lock("job", ttl=10) as lock:
            print("send this number with each write:", lock.revision)
        ```
        """
        return Lock(self, name, ttl, timeout, value)

    def semaphore(self, name: Text, limit: int, *, ttl: Ttl = 10, timeout: Duration | None = None) -> Semaphore:
        """Return a lock for up to `limit` holders at a time.

        ```python
        with client.semaphore("downloads", 3):
            print("at most two others are here")
        ```
        """
        return Semaphore(self, name, limit, ttl, timeout)

    def election(self, name: Text) -> Election:
        """Return an election.

        ```python
        with client.election("leader").campaign("host-a"):
            print("host-a leads")
        ```
        """
        return Election(self, name)

    def register(self, key: Text, value: Text, *, ttl: Ttl = 10) -> Registration:
        """Return a key that exists while its block runs. It is written again if it was lost.

        ```python
        with client.register("services/web/a", "10.0.0.7:8080", ttl=10):
            print("clients find this server")
        ```
        """
        return Registration(self, key, value, ttl)

    def queue(self, name: Text, *, ttl: Ttl = 10, attempts: int = 10, keep_ids: Duration = 600) -> JobQueue:
        """Return a queue of jobs. The job of a taker that has died is given back after `ttl` seconds.

        ```python
        queue = client.queue("jobs")
        queue.put("resize cat.png")
        with queue.take() as job:
            print(job.text)
        ```

        Its workers move a job to `queue.failed()` after so many `attempts`, and keep the id of a finished job in use
        for `keep_ids`.
        """
        return JobQueue(self, name, ttl, attempts, keep_ids)

    def mirror(self, prefix: Text, *, on_change: Callable[[list[Event]], object] | None = None) -> Mirror:
        """Return a mapping of all keys that begin with `prefix`, which a watch keeps current in its block.

        ```python
        with client.mirror("config/") as config:
            print(config["timeout"].text)
        ```

        `on_change` is called in the background with the changes of each transaction, after the mirror has taken them.
        """
        return Mirror(self, prefix, on_change)

    def settings[Model](
        self, model: type[Model], prefix: Text, *, on_change: Callable[[Model], object] | None = None
    ) -> Settings[Model]:
        """Return the keys below `prefix` as a dataclass or a pydantic model, which is kept current in its block.

        ```python
        from dataclasses import dataclass


        @dataclass
        class Config:
            timeout: int = 30


        with client.settings(Config, "config/") as settings:
            print(settings.current.timeout + 1)
        ```

        `on_change` is called in the background with the new settings, once for each transaction that changes them.
        """
        return Settings(self, model, prefix, on_change)

    # -- below

    def open_watch(self, request: rpc.WatchCreateRequest) -> Watcher:
        """Return a watch like those of `client.rpc`, which ends when this client is closed.

        ```python
        from etcdkit.pb import rpc_pb2

        changes = client.open_watch(rpc_pb2.WatchCreateRequest(key=b"price"))
        changes.close()
        ```
        """
        return self._connections.watch(request)

    @property
    def rpc(self) -> RpcClient:
        """The thin client below: one method for each RPC, with the messages of `etcdkit.pb.rpc_pb2`, no namespace."""
        return self._connections.current(is_exposed=True)

    def call[Answer: Message](
        self, target: Method[Answer], request: Message, endpoint: str = "", *, timeout: CallTimeout = USE_DEFAULT
    ) -> Answer:
        """Send a request of `client.rpc.method`, to one endpoint or to the next one in turn. Raise EtcdError.

        ```python
        from etcdkit.client.rpc import method
        from etcdkit.pb import rpc_pb2

        answer = client.call(method.KV_RANGE, rpc_pb2.RangeRequest(key=b"price"))
        ```
        """
        try:
            client = self._connections.current((endpoint,) if endpoint else ())
            return client.call(target, request, to_timeout(timeout))
        except EtcdError as error:
            raise explain(error, is_write=is_write(target)) from None

    def _put_if(self, field: str, revision: int, put: PutRequest, timeout: CallTimeout) -> int | None:
        request = txn_request([compare(field, put.key, "=", revision)], [put])
        answer = self.call(method.KV_TXN, request, timeout=timeout)
        return answer.header.revision if answer.succeeded else None


class _Spare(Client):
    """An `Store` with the settings and the login of a client, and its own connections. See `keeper`."""

    # Bound now: a program that patches these in the client's class must see only its own blocks.
    __enter__ = Client.__enter__
    __exit__ = Client.__exit__
    close = Client.close

    def __init__(self, options: Options, login: SharedLogin, owner_lifecycle: Lifecycle) -> None:
        self.owner_lifecycle = owner_lifecycle
        self.options = options
        self.space = options.space
        self._lifecycle = Lifecycle()
        self._connections = Connections(options, self._lifecycle)
        self._login = self._connections.login = login
        self._backlogs = {}
        self._spare = self
